// The command's bundle imports this file in place of `node:http`. An import of that module reads all its exports, and its export
// `WebSocket` loads the whole client of `fetch`, which a replica does not need.
module.exports = require("node:http");
