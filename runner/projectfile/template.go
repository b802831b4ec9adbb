package projectfile

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Template returns the project file that "waypoint init" writes.
func Template(project, app string) string {
	return strings.NewReplacer("PROJECT", project, "APP", app).Replace(template)
}

// FindDockerfile returns the name of the Dockerfile in a directory, or "" if there is none.
func FindDockerfile(dir string) string {
	for _, name := range []string{"Dockerfile", "dockerfile", "Containerfile"} {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil && !info.IsDir() {
			return name
		}
	}
	return ""
}

// DockerTemplate is like Template, for a directory that has a Dockerfile with the given name.
func DockerTemplate(project, app, dockerfile string) string {
	body := "{}"
	if dockerfile != "Dockerfile" {
		body = "{\n      dockerfile = " + strconv.Quote(dockerfile) + "\n    }"
	}
	return strings.NewReplacer("PROJECT", project, "APP", app, "BODY", body).Replace(dockerTemplate)
}

const dockerTemplate = `# Run "waypoint up" to build, deploy and release this project.
project = "PROJECT"

app "APP" {
  # The app gets a URL. If it serves no requests:
  # url {
  #   enabled = false
  # }

  # The app's environment. For secrets, use "waypoint config set".
  # config {
  #   env = { LOG_LEVEL = "info" }
  # }

  build {
    use "docker" BODY
  }

  deploy {
    use "docker" {
      # service_port = 8080           # if the image has no EXPOSE, and the app ignores the variable PORT
      # volumes      = ["data:/data"] # for files that must outlive a deployment
    }
  }
}
`

const template = `# Run "waypoint up" to build, deploy and release this project.
project = "PROJECT"

variable "greeting" {
  default     = "hello"
  description = "what the app prints; change it with: waypoint up -var greeting=hi"
}

app "APP" {
  # This app serves no requests. Remove the block for one that listens on the port in PORT.
  url {
    enabled = false
  }

  # The app's environment. "waypoint config set" overrides it.
  config {
    env = {
      GREETING = var.greeting
    }
  }

  build {
    # Runs a command in this directory. output is the file or directory that it creates.
    use "exec" {
      command = ["sh", "-c", "mkdir -p out && printf '#!/bin/sh\\nwhile :; do echo \"$GREETING from APP\"; sleep 1; done\\n' >out/APP && chmod +x out/APP"]
      output  = "out/APP"
    }
  }

  deploy {
    # Runs the artifact as processes on the runner's machine.
    use "local" {
      command   = [artifact.path]
      instances = 1
    }
  }

  release {
    use "noop" {}
  }

  # Overrides for another workspace (waypoint up -workspace staging).
  # workspace "staging" {
  #   config {
  #     env = { GREETING = "hello from staging" }
  #   }
  # }
}
`
