/**
 * A DNS server with the TXT records of one name, for a machine of its own: `node test/support/name-server.ts _dnslink.archive.example dnslink=/ipns/k51…` listens on port 53
 * of 127.0.0.1. All other names do not exist.
 */
import { createSocket } from 'node:dgram'

const [name = '', ...texts] = process.argv.slice(2)
const socket = createSocket('udp4')

socket.on('message', (question, from) => {
  const labels: string[] = []
  let at = 12
  for (let length = question[at] ?? 0; length > 0; length = question[at] ?? 0) {
    labels.push(question.toString('latin1', at + 1, at + 1 + length))
    at += 1 + length
  }
  // The name is followed by its end, the type and the class.
  const asked = question.subarray(12, at + 5)
  const isKnown = labels.join('.').toLowerCase() === name && question.readUInt16BE(at + 1) === 16
  const head = Buffer.alloc(12)
  head.writeUInt16BE(question.readUInt16BE(0), 0)
  head.writeUInt16BE(isKnown ? 0x8180 : 0x8183, 2)
  head.writeUInt16BE(1, 4)
  head.writeUInt16BE(isKnown ? texts.length : 0, 6)
  socket.send(isKnown ? [head, asked, ...texts.flatMap(record)] : [head, asked], from.port, from.address)
})
socket.bind(53, '127.0.0.1', () => console.log('the name server is ready'))

function record(text: string): readonly Buffer[] {
  const data = Buffer.concat([Buffer.of(text.length), Buffer.from(text)])
  const answer = Buffer.alloc(12)
  answer.writeUInt16BE(0xc00c, 0) // the name in the question
  answer.writeUInt16BE(16, 2)
  answer.writeUInt16BE(1, 4)
  answer.writeUInt32BE(60, 6)
  answer.writeUInt16BE(data.length, 10)
  return [answer, data]
}
