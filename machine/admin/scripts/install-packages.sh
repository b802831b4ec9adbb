# Installs the packages from $2 on. Those that $1 lists are left out if the distribution lacks them.
. ./lib/packages.sh
# What these two leave undone, the installation repairs or reports.
logged dpkg --force-confold --configure -a 2>/dev/null || true
logged apt-get update 2>/dev/null || true
optional=$1
shift
for name do
	shift
	case " $optional " in *" $name "*) apt-cache show "$name" 2>/dev/null | grep -q '^Package:' || continue ;; esac
	set -- "$@" "$name"
done
logged apt-get install --yes --fix-broken --no-remove -o Dpkg::Options::=--force-confold "$@"
