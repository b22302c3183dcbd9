/** Has a directory with the secrets and configs of each task. Readable by root only, on a file system in memory. */
export const SECRETS_DIRECTORY = "/run/weft/secrets";
