project = "shop"

variable "prepare" {
  default     = "true"
  description = "a shell command that runs before the build"
}

database "db" {
  use "postgres" {
    version = "17"
  }
}

app "web" {
  build {
    hook {
      when    = "before"
      command = ["sh", "-c", var.prepare]
    }
    use "docker" {}
  }

  deploy {
    use "docker" {
      volumes = ["uploads:/data"]
    }
  }

  backup {
    volume = "uploads"
    every  = "1h"
  }
}
