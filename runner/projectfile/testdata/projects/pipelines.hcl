# apps: game
# notes: 5 23
project = "game"

pipeline "release" {
  step "build" {
    use "build" {}
  }

  step "check" {
    image_url = "registry.example.com/tools"
    use "exec" {
      command = "curl"
      args    = ["-f", "https://game.example.com/healthz"]
    }
  }

  step "deploy" {
    use "deploy" {}
  }
}

plugin "levant" {
  type {
    platform = true
  }
}

app "game" {
  build {
    use "pack" {}
  }
  deploy {
    use "levant" {}
  }
}
