# apps: reports
# unsupported: 11 15 20
project = "reports"

app "reports" {
  labels = { "service" = "reports" }

  config {
    env = {
      HOST     = var.database.host
      USERNAME = dynamic("vault", {
        path = "database/creds/readonly"
        key  = "username"
      })
      URL = "postgres://${config.internal.password}@${var.database.host}:${var.database.port}"
    }

    file = {
      "/etc/reports/report.conf" = "name = ${var.database.name}\n"
      "/etc/reports/license"     = configdynamic("vault", { path = "secret/data/reports", key = "license" })
    }

    internal = {
      password = configdynamic("vault", { path = "database/creds/readonly", key = "password" })
    }
  }

  build {
    use "docker" {}
  }

  deploy {
    use "nomad" {
      service_port = 80
    }
  }
}

variable "database" {
  type = object({
    host = string
    port = number
    name = string
  })
  default = {
    host = "db.example.com"
    port = 5432
    name = "reports"
  }
}
