import sqlite3
from pathlib import Path

from flask import Flask, request

app = Flask(__name__)
upload = Path("uploads") / "note"


@app.route("/notes/", methods=["GET", "POST"])
def notes():
    db = sqlite3.connect("notes.db", autocommit=True)
    db.execute("CREATE TABLE IF NOT EXISTS notes (text)")
    if request.method == "POST":
        db.execute("INSERT INTO notes VALUES (?)", [request.data.decode()])
        upload.write_bytes(request.data)
    return "".join(f"row={text} upload={upload.read_text()}" for (text,) in db.execute("SELECT * FROM notes"))
