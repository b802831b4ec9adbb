<?php
// An app that keeps notes in SQLite. POST adds one, and GET counts them, lists them (?list) or checks them (?check).
// Its connections stay open, and its commits do not sync: only a copy can keep a new note from a power cut.
$db = new PDO('sqlite:/data/notes.db', options: [PDO::ATTR_PERSISTENT => true]);
$db->exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL');
$db->exec('CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE)');

if ($_SERVER['REQUEST_METHOD'] === 'POST') {
    $db->prepare('INSERT INTO notes (name) VALUES (?)')->execute([$_POST['name']]);
    http_response_code(201);
    exit;
}
$query = match ($_SERVER['QUERY_STRING']) {
    'list' => 'SELECT name FROM notes',
    'check' => 'PRAGMA integrity_check',
    default => 'SELECT max(id) FROM notes',
};
echo implode("\n", $db->query($query)->fetchAll(PDO::FETCH_COLUMN));
