# Lets iptables accept the packets of the interface $1. It adds the same rule to $2, if that names a file of saved rules.
# It does not save the running rules, among which are Docker's.
. ./lib/files.sh
rule="-A INPUT -i $1 -j ACCEPT"
if [ -n "$2" ]; then
	text=$(awk -v rule="$rule" '
		/^\*/ { pending = $1 == "*filter" }
		pending && /^[ \t]*(-A|\[|COMMIT)/ { print rule; pending = 0 }
		$0 != rule { print }' "$2")
	rewrite "$(readlink -f "$2")" "$text
"
fi
iptables -w -I INPUT -i "$1" -j ACCEPT
