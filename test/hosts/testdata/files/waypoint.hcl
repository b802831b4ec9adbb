project = "files"

app "store" {
  build {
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
