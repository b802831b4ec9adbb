<?php
$uploads = 'uploads/';
$db = new PDO('sqlite:notes.db');
$db->exec('CREATE TABLE IF NOT EXISTS notes (text)');
if ($_SERVER['REQUEST_METHOD'] == 'POST') {
    $body = file_get_contents('php://input');
    $db->prepare('INSERT INTO notes VALUES (?)')->execute([$body]);
    file_put_contents($uploads . 'note.php', $body);
}
foreach ($db->query('SELECT * FROM notes') as [$text]) {
    echo "row=$text upload=", file_get_contents($uploads . 'note.php');
}
