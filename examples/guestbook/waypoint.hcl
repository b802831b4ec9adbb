project = "guestbook"

variable "postgres" {
  default     = "17"
  description = "the major version of PostgreSQL"
}

# The apps of the project find it in DATABASE_URL.
database "db" {
  use "postgres" {
    version = var.postgres
  }
}

app "web" {
  health {
    http = "/healthz"
  }

  build {
    use "docker" {}
  }

  deploy {
    use "docker" {
      replicas = 3
    }
  }
}
