# Prints "yes" if the engine cannot take part in its swarm because its certificate has expired.
timeout 60 docker info --format '{{.Swarm.Error}}' | grep -Eq 'certificate.*(expired|not valid after)' && echo yes
true
