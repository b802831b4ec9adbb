# apps: notes
project = "notes"

app "notes" {
  build {
    use "pack" {
      builder            = "heroku/builder:24"
      disable_entrypoint = false
    }
    registry {
      use "docker" {
        image = "registry.example.com/notes"
        tag   = gitrefpretty()
        local = true
      }
    }
  }

  deploy {
    use "docker" {
      static_environment = {
        "LOG_LEVEL" = "debug"
      }
    }
  }
}
