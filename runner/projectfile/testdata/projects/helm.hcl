# apps: frontend cache
project = "newsroom"

variable "versions" {
  default = {
    cache    = "7.2"
    frontend = "1.4.0"
  }
}

variable "platform" {
  default = "linux/amd64"
}

app "frontend" {
  path = "${path.project}/frontend"

  build {
    use "docker-ref" {
      image = "registry.example.com/frontend"
      tag   = "${var.versions.frontend}-${regex("[^/]+$", var.platform)}"
    }
  }

  deploy {
    use "helm" {
      name  = app.name
      chart = "${path.app}/helm"
      values = [
        file(templatefile("${path.app}/helm/values.yaml.tpl", {
          image = artifact.image
        })),
      ]
      set {
        name  = "replicas"
        value = 2
      }
    }
  }
}

app "cache" {
  build {
    use "docker-pull" {
      image       = "redis"
      tag         = var.versions.cache
      disable_ceb = true
    }
  }
  deploy {
    use "kubernetes-apply" {
      path        = templatedir("${path.app}/k8s")
      prune_label = "app=cache"
    }
  }
}
