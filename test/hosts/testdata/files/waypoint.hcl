project = "files"

volume "uploads" {
  copies = 1
}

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
