/** Programs in other languages that tests run. They are built once and kept in the cache. If one cannot be built, tests get the reason. */
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { access, copyFile, mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'

const run = promisify(execFile)
const cache = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'flotilla', 'clients')
const limitMs = 240_000

export type Program = { readonly path: string } | { readonly missing: string }

/** A Python environment with one package. @param python such as `python3.12`, for a package that needs that version */
export async function pythonWith(packageName: string, version: string, python = 'python3'): Promise<Program> {
  const folder = join(cache, `python-${packageName}-${version}`)
  const path = join(folder, 'bin', 'python')
  if (await exists(join(folder, 'complete'))) return { path }
  try {
    await rm(folder, { recursive: true, force: true })
    await mkdir(cache, { recursive: true })
    // pyenv runs a version other than its default only if this variable names it.
    const env = python === 'python3' ? process.env : { ...process.env, PYENV_VERSION: python.slice('python'.length) }
    await run(python, ['-m', 'venv', folder], { timeout: limitMs, env })
    await run(path, ['-m', 'pip', 'install', '--quiet', '--disable-pip-version-check', `${packageName}==${version}`], { timeout: limitMs })
    await mkdir(join(folder, 'complete'))
    return { path }
  } catch (error) {
    return { missing: `Python with ${packageName} ${version}: ${reasonOf(error)}` }
  }
}

/** A folder with npm packages and their dependencies. Install scripts are not run. */
export async function npmPackages(...packages: readonly string[]): Promise<Program> {
  const folder = join(cache, `npm-${createHash('sha256').update(packages.join(' ')).digest('hex').slice(0, 16)}`)
  const path = join(folder, 'node_modules')
  if (await exists(join(folder, 'complete'))) return { path }
  try {
    await rm(folder, { recursive: true, force: true })
    await mkdir(folder, { recursive: true })
    await writeFile(join(folder, 'package.json'), '{ "private": true }')
    await run('npm', ['install', '--ignore-scripts', '--no-audit', '--no-fund', ...packages], { cwd: folder, timeout: limitMs })
    await mkdir(join(folder, 'complete'))
    return { path }
  } catch (error) {
    return { missing: `${packages.join(', ')} of npm: ${reasonOf(error)}` }
  }
}

/** A Go program with one source file and one version of a module. */
export async function goProgram(source: string, module: string, version: string): Promise<Program> {
  const text = await readFile(source)
  const path = join(cache, `go-${createHash('sha256').update(text).update(version).digest('hex').slice(0, 16)}`)
  if (await exists(path)) return { path }
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-go-'))
  const options = { cwd: folder, timeout: limitMs, maxBuffer: 16 << 20, env: { ...process.env, CGO_ENABLED: '0', GOFLAGS: '-mod=mod' } }
  try {
    await run('go', ['version'], options)
    await copyFile(source, join(folder, 'main.go'))
    await run('go', ['mod', 'init', 'client'], options)
    await run('go', ['get', `${module}@v${version}`], options)
    await run('go', ['build', '-o', 'client', '.'], options)
    await mkdir(dirname(path), { recursive: true })
    await copyFile(join(folder, 'client'), `${path}.${process.pid}`)
    await rename(`${path}.${process.pid}`, path)
    return { path }
  } catch (error) {
    return { missing: `a Go client against ${module} ${version}: ${reasonOf(error)}` }
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}

function reasonOf(error: unknown): string {
  const { stderr, message } = error as { stderr?: string; message: string }
  return (stderr?.trim() || message).split('\n').slice(-3).join(' ')
}

function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false
  )
}
