/** Reads a file that Apache's `htpasswd` has written. Pure. */

export interface User {
  readonly name: string;
  readonly hash: string;
}

/** The users of each route with auth, by `userListKey`. A list is empty if its secret is missing or unusable. */
export type UserLists = ReadonlyMap<string, readonly User[]>;

const DIGIT = "[./A-Za-z\\d]";
/** With a higher cost or more rounds than these, one check would delay all others for many seconds. */
const HASHES = [
  String.raw`\$(?:apr)?1\$[^$\s]{0,8}\$${DIGIT}{22}`,
  String.raw`\$2[aby]\$(?:0[4-9]|1[0-7])\$${DIGIT}{53}`,
  String.raw`\$5\$(?:rounds=\d{4,7}\$)?${DIGIT}{0,16}\$${DIGIT}{43}`,
  String.raw`\$6\$(?:rounds=\d{4,7}\$)?${DIGIT}{0,16}\$${DIGIT}{86}`,
  String.raw`\{SHA\}[+/A-Za-z\d]{27}=`,
  `${DIGIT}{13}`,
];
const HASH = new RegExp(`^(?:${HASHES.join("|")})$`);

/** Each stack can have a secret of this name. */
export function userListKey(serviceID: string, secret: string): string {
  return `${serviceID}/${secret}`;
}

/** A text is the problem. It repeats nothing of the file. */
export function readHtpasswd(text: string): readonly User[] | string {
  const users: User[] = [];
  for (const [at, line] of text
    .split("\n")
    .map((one) => one.trim())
    .entries()) {
    if (line === "" || line.startsWith("#")) continue;
    // A comment may follow the hash.
    const [name = "", hash = ""] = line.split(":");
    if (hash.startsWith("$$")) return `has $$ in line ${at + 1}, where a file needs a single $`;
    if (name === "" || !HASH.test(hash))
      return `has no user with a password's hash in line ${at + 1}`;
    users.push({ name, hash });
  }
  return users.length === 0 ? "has no user" : users;
}
