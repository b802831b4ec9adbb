# apps: ledger-api ledger-queue
# Names have slashes, and that of the project depends on the workspace.
project = "${workspace.name}/ledger"

labels = { "domain" = "finance" }

runner {
  enabled = true
  profile = "ledger-${workspace.name}"
  data_source "git" {
    url                         = "https://git.example.com/finance/ledger.git"
    ref                         = workspace.name
    path                        = "deploy"
    ignore_changes_outside_path = true
  }
  poll {
    enabled  = true
    interval = "60s"
  }
}

app "ledger/api" {
  build {
    use "docker" {
      build_args = { "PROXY" = var.proxy }
      dockerfile = "${path.app}/${var.dockerfile}"
    }
    registry {
      use "docker" {
        image    = "${var.registry}/ledger-api"
        tag      = gitrefpretty()
        username = "ci"
        password = "none"
      }
    }
  }

  deploy {
    use "nomad-jobspec" {
      jobspec = templatefile("${path.app}/api.nomad.tpl", {
        datacenter = var.datacenter
        artifact   = artifact
      })
    }
  }
}

app "ledger/queue" {
  build {
    use "docker-pull" {
      image              = "redis"
      tag                = "7"
      disable_entrypoint = true
    }
  }

  deploy {
    use "nomad-jobspec" {
      jobspec = templatefile("${path.app}/queue.nomad.tpl")
    }
  }
}

variable "datacenter" {
  type    = string
  default = "dc1"
  env     = ["NOMAD_DATACENTER"]
}

variable registry {
  type    = string
  default = "registry.example.com"
}

variable "proxy" {
  type    = string
  default = ""
}

variable "dockerfile" {
  type    = string
  default = "Dockerfile"
}
