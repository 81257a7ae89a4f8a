/**
 * The `browser` field of `package.json` puts this file in the place of `descriptions.ts`. A minifier drops the calls of empty functions with
 * their arguments, so web pages do not download the texts.
 */
export function component(): void {}

export function describeFields(): void {}

export function doc(): void {}

export function serverOnly(): void {}
