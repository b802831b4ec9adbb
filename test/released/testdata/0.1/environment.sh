# Uses the environment variables that the command line and the entrypoint read, and those that
# other programs are given. Those of servers and runners are in settings.txt.
addr=$2 ca=$3 token=$4

# The connection, and a context as the release stored it.
XDG_CONFIG_HOME=$PWD/none WAYPOINT_SERVER_ADDR=$addr WAYPOINT_SERVER_CA=$ca WAYPOINT_SERVER_TOKEN=$token waypoint project list
mkdir -p home/.config/waypoint/contexts
(umask 077; echo "{\"addrs\": [\"$addr\"], \"ca\": \"$ca\", \"token\": \"$token\"}" >home/.config/waypoint/contexts/old.json)
XDG_CONFIG_HOME=$PWD/home/.config WAYPOINT_CONTEXT=old waypoint project list
XDG_CONFIG_HOME= HOME=$PWD/home WAYPOINT_CONTEXT=old waypoint project list
COMP_LINE='waypoint rollb' waypoint | grep -x rollback

cat >waypoint.hcl <<'END'
project = "shop"
variable "color" {}
config {
  env = { COLOR = var.color }
}
app "web" {
  health {
    command = ["true"]
  }
  build {
    use "exec" {
      command = ["sh", "-c", "env >build.env"]
      env     = { GIVEN = "yes" }
      output  = "build.env"
    }
    hook {
      when    = "before"
      command = ["sh", "-c", "env >hook.env"]
    }
  }
  deploy {
    use "local" {
      command = ["sh", "-c", "env >$HOME/app.env; exec sleep 180"]
    }
  }
}
app "other" {
  build {
    use "noop" {}
  }
  deploy {
    use "external" {
      file = "external.env"
    }
  }
}
END
printf '#!/bin/sh\ntouch "$HOME/wrapped"\nexec waypoint-entrypoint "$@"\n' >wrapper
chmod +x wrapper
export WP_VAR_color=green XDG_STATE_HOME=$PWD/elsewhere
trap 'kill $(jobs -p) || true; waypoint destroy -auto-approve >destroy.log 2>&1; wait' EXIT
OWN=yes LANG=C TZ=UTC WAYPOINT_ENTRYPOINT_BINARY=wrapper waypoint up
test -e wrapped
test -d elsewhere/waypoint

# Builds and hooks have the user's variables, without Waypoint's.
grep -x GIVEN=yes build.env
for file in build.env hook.env; do
	grep -x OWN=yes $file
	test -z "$(grep ^WAYPOINT_ $file)"
done

# Apps, and exec sessions in them.
until test -s app.env; do sleep 0.1; done
waypoint exec -app=web -- env >exec.env
for variable in COLOR=green 'PORT=[0-9]+' 'WAYPOINT_DEPLOYMENT_ID=.+' 'PATH=.+' 'HOME=.+' LANG=C TZ=UTC; do
	grep -xE "$variable" app.env
	grep -xE "$variable" exec.env
done

# The entrypoint, with what a platform hands it.
. ./external.env
test -n "$WAYPOINT_DEPLOYMENT_ID"
echo "$WAYPOINT_ENTRYPOINT_TOKEN" >token
color() { env WAYPOINT_SERVER_ADDR="$WAYPOINT_SERVER_ADDR" WAYPOINT_SERVER_CA="$WAYPOINT_SERVER_CA" WAYPOINT_ENTRYPOINT_REQUIRE_CONFIG=true "$@" waypoint-entrypoint sh -c 'echo "${COLOR-none}"'; }
color WAYPOINT_ENTRYPOINT_TOKEN="$WAYPOINT_ENTRYPOINT_TOKEN" | grep -x green
color WAYPOINT_ENTRYPOINT_TOKEN_FILE=token | grep -x green
color WAYPOINT_ENTRYPOINT_TOKEN_FILE=token WAYPOINT_ENTRYPOINT_DISABLE=true | grep -x none

# It warns about an invalid option, so it reads it, and takes a valid one without a word.
for option in WAYPOINT_ENTRYPOINT_{REQUIRE_CONFIG=false,DISABLE_EXEC=true,GRACE=5s,LOG_BYTES=65536,ROTATE_BYTES=65536,RESTART=on-failure}; do
	env "${option%=*}=wrong" waypoint-entrypoint true 2>&1 | grep "${option%=*}: "
	test -z "$(env "$option" waypoint-entrypoint true 2>&1 | grep "${option%=*}: ")"
done

# The archive command of a server.
printf '#!/bin/sh\ncp "$WAYPOINT_ARCHIVE" "$HOME/copy"\ntouch "$HOME/archived"\n' >copy-archive
chmod +x copy-archive
WAYPOINT_ARCHIVE_DIR=archives WAYPOINT_ARCHIVE_COMMAND=$PWD/copy-archive waypoint server run -bootstrap -data-dir=single \
	-addr=127.0.0.1:0 -gossip-addr=127.0.0.1:0 -http-addr=off -url-addr=off &
until test -e archived; do sleep 0.1; done
waypoint operator snapshot verify copy
