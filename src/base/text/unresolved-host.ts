/** The words of BusyBox, curl, nginx, libpq, MySQL, Node.js, Go, Java, PHP and Python before a name that they cannot find. */
export const UNRESOLVED_HOST =
  /(?:bad address|ENOTFOUND|EAI_AGAIN|: lookup|(?:not|n't|to) resolve(?: host(?: address)?:?| address)?|server can't find|translate host name|not found in upstream|UnknownHostException:|getaddrinfo for|Unknown (?:MySQL )?server host|Error -\d connecting to) ["'‘]?([\w.-]*\w)/g;
