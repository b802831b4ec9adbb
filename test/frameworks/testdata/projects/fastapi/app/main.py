import sqlite3
from pathlib import Path

from fastapi import FastAPI, Request, Response
from fastapi.staticfiles import StaticFiles

app = FastAPI()
app.mount("/static", StaticFiles(directory="static"))
upload = Path("uploads") / "note"


@app.api_route("/notes/", methods=["GET", "POST"])
async def notes(request: Request):
    db = sqlite3.connect("var/notes.db", autocommit=True)
    db.execute("CREATE TABLE IF NOT EXISTS notes (text)")
    if request.method == "POST":
        body = await request.body()
        db.execute("INSERT INTO notes VALUES (?)", [body.decode()])
        upload.write_bytes(body)
    return Response("".join(f"row={text} upload={upload.read_text()}" for (text,) in db.execute("SELECT * FROM notes")))
