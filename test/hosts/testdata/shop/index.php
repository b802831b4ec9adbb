<?php
// An app without data of its own. POST adds a product, which is a file in the service "uploads" and a row in the
// service "db". GET lists the products that have both.
ini_set('default_socket_timeout', 10);
$db = new mysqli('db', 'shop', 'example-password', 'shop');
$db->query('CREATE TABLE IF NOT EXISTS products (name VARCHAR(64) PRIMARY KEY)');

// uploads returns the body of any answer, and throws if there is no answer.
function uploads(string $path, array $options = []): string
{
    $context = stream_context_create(['http' => $options + ['ignore_errors' => true]]);
    $body = file_get_contents("http://uploads/$path", context: $context);
    return $body === false ? throw new Exception('the service "uploads" does not answer') : $body;
}

function picture(string $name): string
{
    return str_repeat($name, 200);
}

if ($_SERVER['REQUEST_METHOD'] === 'POST') {
    $name = $_POST['name'];
    $upload = ['method' => 'POST', 'header' => 'Content-Type: text/plain', 'content' => picture($name)];
    if (uploads("cgi-bin/save?$name", $upload) !== 'saved') {
        throw new Exception('the picture was not saved');
    }
    $db->execute_query('INSERT INTO products VALUES (?)', [$name]);
    http_response_code(201);
} elseif ($_SERVER['QUERY_STRING'] === 'list') {
    $names = array_column($db->query('SELECT name FROM products')->fetch_all(), 0);
    echo implode("\n", array_filter($names, fn (string $name): bool => uploads("files/$name") === picture($name)));
}
