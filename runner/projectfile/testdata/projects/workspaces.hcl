# apps: shop
project = "shop"

config {
  env = { THEME = "plain" }
}

app "shop" {
  config {
    env = {
      DATABASE = "localhost"
    }

    workspace "production" {
      env = {
        DATABASE = file("production.host")
      }
    }
  }

  build {
    use "docker" {}

    workspace "production" {
      use "docker-pull" {
        image = "registry.example.com/shop"
        tag   = var.tag
      }
    }

    registry {
      use "docker" {
        image = "registry.example.com/shop"
        tag   = join("-", [workspace.name, gitrefhash()])
      }
    }
  }

  deploy {
    use "docker" {}

    workspace "production" {
      use "kubernetes" {
        replicas = { "production" = 3 }[workspace.name]
      }
      hook {
        when    = "before"
        command = ["./notify", "deploying"]
      }
    }
  }

  url {
    auto_hostname = false
  }
}

variable "tag" {
  default = "latest"
}
