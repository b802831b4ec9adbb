const fs = require("node:fs");
const http = require("node:http");
const path = require("node:path");
const { DatabaseSync } = require("node:sqlite");
const { text } = require("node:stream/consumers");

const upload = path.join("uploads", "note");
const db = new DatabaseSync("notes.db");
db.exec("PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS notes (text)");

http.createServer(async (request, response) => {
  if (request.url == "/static/version.txt") {
    return response.end(fs.readFileSync("static/version.txt"));
  }
  if (request.method == "POST") {
    const body = await text(request);
    db.prepare("INSERT INTO notes VALUES (?)").run(body);
    fs.writeFileSync(upload, body);
  }
  const rows = db.prepare("SELECT * FROM notes").all();
  response.end(rows.map((row) => `row=${row.text} upload=${fs.readFileSync(upload)}`).join());
}).listen(4000);
