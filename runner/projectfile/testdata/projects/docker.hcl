# apps: site
project = "bakery"

# Labels help to find things again.
labels = { "team" = "web" }

app "site" {
  labels = {
    "service" = "site",
    "env"     = "dev"
  }

  build {
    use "docker" {}
  }

  deploy {
    use "docker" {
      service_port = 8080
    }
  }
}
