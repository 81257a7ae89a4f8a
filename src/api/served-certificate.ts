/** What a port tells its peer about the certificate that it shows to clients, which may be older than the one in the file. */

export interface ServedCertificate {
  /** The section of the configuration, such as `api.restapi`. */
  readonly section: string
  readonly file: string
  /** The certificate, followed by those of its issuers. */
  readonly pem: string
}
