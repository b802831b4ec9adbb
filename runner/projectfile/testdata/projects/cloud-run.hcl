# apps: quotes
project = "quotes"

app "quotes" {
  config {
    env = {
      GREETING = jsondecode("{\"text\": \"hello\"}")["text"]
      PORT     = 8000
      UNUSED   = null
    }
  }

  build {
    use "pack" {}
    registry {
      use "docker" {
        image        = "registry.example.com/quotes/quotes"
        tag          = "${substr(gitrefhash(), 0, 7)}-${formatdate("YYYYMMDD-hhmmss", timestamp())}"
        encoded_auth = base64encode(jsonencode({ username = "_json_key", password = var.key }))
      }
    }
  }

  deploy {
    use "google-cloud-run" {
      project  = "quotes"
      location = "europe-west1"
      port     = 8000
      capacity {
        memory = 128
      }
    }
  }

  release {
    use "google-cloud-run" {}
  }
}

variable "key" {
  type      = string
  default   = ""
  sensitive = true
}
