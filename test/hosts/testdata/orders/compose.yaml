services:
  orders:
    build: .
    restart: always
    ports:
      - 3000:3000
    depends_on: [postgres, redis]
    scale: 2

  postgres:
    image: postgres:${POSTGRES}
    restart: always
    volumes:
      - postgres:/var/lib/postgresql/data

  redis:
    image: redis:7
    restart: always
    command: redis-server --protected-mode no --appendonly yes --appendfsync always
    volumes:
      - redis:/data

volumes:
  postgres:
  redis:
