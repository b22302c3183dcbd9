/** Texts with several PEM certificates, such as trusted roots and certificate chains. */

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** Each certificate of a text, in order and without the text between them. */
export function certificatesIn(pem: string): readonly string[] {
  return (pem.match(CERTIFICATE) ?? []).map((certificate) => `${certificate}\n`);
}
