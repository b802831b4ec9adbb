// @ts-check
// An app that keeps each order in PostgreSQL and in Redis. A POST or a message on a WebSocket adds one, and GET /?list
// lists those that both have. The drivers have their defaults, so they keep their connections and have no timeouts.
const http = require("node:http");
const { text } = require("node:stream/consumers");
const Redis = require("ioredis");
const { Pool } = require("pg");
const { WebSocketServer } = require("ws");

const redis = new Redis("redis://redis").on("error", console.error);
const postgres = new Pool({ connectionString: "postgres://postgres@postgres" }).on("error", console.error);

/** @param {string} name */
async function add(name) {
  await postgres.query("INSERT INTO orders VALUES ($1)", [name]);
  await redis.sadd("orders", name);
}

/** @returns {Promise<string>} */
async function list() {
  await postgres.query("CREATE TABLE IF NOT EXISTS orders (name text PRIMARY KEY)");
  const { rows } = await postgres.query("SELECT name FROM orders WHERE name = ANY($1)", [await redis.smembers("orders")]);
  return rows.map((row) => row.name).join("\n");
}

const server = http.createServer(async (request, response) => {
  try {
    if (request.method === "POST") {
      await add(new URLSearchParams(await text(request)).get("name") ?? "");
      response.statusCode = 201;
    }
    response.end(request.url === "/?list" ? await list() : "");
  } catch (error) {
    response.writeHead(500).end(String(error));
  }
});

new WebSocketServer({ server }).on("connection", (socket) => {
  socket.on("error", console.error);
  socket.on("message", (name) =>
    add(String(name)).then(
      () => socket.send(String(name)),
      (error) => socket.send(String(error)),
    ),
  );
});

server.listen(3000);
