# apps: blog
project = "blog"

variable "port" {
  type    = number
  default = 4000
}

app "blog" {
  build {
    use "docker" {}

    hook {
      when    = "before"
      command = ["./check-links", path.project]
    }
    hook {
      when       = "after"
      command    = ["trivy", "image", "blog:latest"]
      on_failure = "continue"
    }
  }

  deploy {
    use "exec" {
      command = ["kubectl", "apply", "-f", "<TPL>"]
      template {
        path = "${path.app}/blog.yml"
      }
    }
  }

  release {
    labels = { "port" = var.port }
    use "kubernetes" {
      load_balancer = true
      port          = var.port
    }
  }
}
