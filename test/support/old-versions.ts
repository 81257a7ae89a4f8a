/** Parts for `DesiredPins` and `CopyVerifier` in a test that updates no pin. */
export const noOldVersions = {
  links: { untilComplete: async () => {} },
  oldVersions: { successorsOf: async () => [], isNeeded: async () => false, keptFor: async () => [] }
}
