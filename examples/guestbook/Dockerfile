FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum main.go ./
RUN CGO_ENABLED=0 go build -trimpath -ldflags="-s -w" -o /guestbook .

FROM busybox
COPY --from=build /guestbook /bin/guestbook
CMD ["guestbook"]
