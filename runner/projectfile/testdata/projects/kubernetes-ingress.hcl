# apps: api
project = "parcels"

app "api" {
  labels = { "service" = "api" }

  build {
    use "docker" {
      buildkit = true
      platform = "linux/amd64"
    }
    registry {
      use "docker" {
        image = "registry.example.com/parcels/api"
        tag   = substr(gitrefhash(), 0, 7)
        auth {
          username = var.registry_username
          password = var.registry_password
        }
      }
    }
  }

  deploy {
    use "kubernetes" {
      namespace  = { "default" = "dev", "production" = "prod" }[workspace.name]
      probe_path = "/healthz"
      annotations = { for name, value in labels : "example.com/${name}" => value }
      cpu {
        request = "250m"
        limit   = "500m"
      }
      autoscale {
        min_replicas = 2
        max_replicas = 5
        cpu_percent  = 75
      }
      pod {
        container {
          port {
            name = "http"
            port = 8080
          }
        }
      }
    }
  }

  release {
    use "kubernetes" {
      ingress "http" {
        host = "api.example.com"
        path = "/"
        tls {
          hosts       = ["api.example.com"]
          secret_name = "api-tls"
        }
      }
    }
  }
}

variable "registry_username" {
  type = string
  env  = ["REGISTRY_USERNAME"]
}

variable "registry_password" {
  type      = string
  env       = ["REGISTRY_PASSWORD"]
  sensitive = true
}
