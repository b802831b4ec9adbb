# apps: web db
project = "library"

app "web" {
  config {
    file_change_signal = "HUP"
    file = {
      "/srv/config/database.yml" = templatestring("host: $${host}\n%%{ if tls }tls: on\n%%{ endif }", {
        host = "db.example.com"
        tls  = true
      })
    }
  }
  build {
    use "docker" {
      context    = "web"
      dockerfile = "web/Dockerfile"
    }
  }
  deploy {
    use "docker" {
      scratch_path = ["/tmp"]
    }
  }
}

app "db" {
  disable_entrypoint = true
  build {
    use "docker-pull" {
      image = "postgres"
      tag   = "17"
    }
  }
  deploy {
    use "docker" {
      binds = { "db-data" = "/var/lib/postgresql/data" }
    }
  }
  url {
    enabled = false
  }
}
