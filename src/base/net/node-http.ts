/** node:http without its unused parts. An `import` evaluates all exports, and the one named WebSocket loads 12 MB. */
export const { Agent, createServer, request, STATUS_CODES } = process.getBuiltinModule("node:http");
