FROM node:18
COPY server.js /app/
CMD ["node", "/app/server.js"]
