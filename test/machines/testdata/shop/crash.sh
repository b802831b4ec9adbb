# A version of serve.sh that crashes while the volume has a certain file.
if [ ! -e /data/cart.json ]; then
	httpd -f -p "$PORT" -h /data &
	until [ -e /data/cart.json ]; do sleep 1; done
	kill $!
fi
echo 'panic: cannot read cart.json' >&2
exit 2
