import fs from "node:fs";
import path from "node:path";

const upload = path.join("uploads", "note");

function open() {
  const { DatabaseSync } = process.getBuiltinModule("node:sqlite");
  const db = new DatabaseSync("notes.db");
  db.exec("PRAGMA journal_mode=WAL; CREATE TABLE IF NOT EXISTS notes (text)");
  return db;
}

export function GET() {
  const rows = open().prepare("SELECT * FROM notes").all();
  return new Response(rows.map((row) => `row=${row.text} upload=${fs.readFileSync(upload)}`).join());
}

export async function POST(request) {
  const body = await request.text();
  open().prepare("INSERT INTO notes VALUES (?)").run(body);
  fs.writeFileSync(upload, body);
  return new Response();
}
