# apps: photos
project = "photos"

variable "tfc" {
  type = any
  default = {
    cluster = "photos"
    subnets = ["a", "b"]
  }
  description = "What the infrastructure team gives us."
}

app "photos" {
  path = "./services/photos"

  build {
    use "docker" {
      dockerfile = templatefile("${path.app}/Dockerfile.tpl", { version = "22" })
    }
    registry {
      use "aws-ecr" {
        region     = "eu-west-1"
        repository = "photos"
        tag        = "latest"
      }
    }
  }

  deploy {
    use "aws-ecs" {
      region  = "eu-west-1"
      memory  = 512
      cluster = var.tfc.cluster
      subnets = var.tfc.subnets
    }
  }

  release {
    use "aws-alb" {
    }
  }
}
