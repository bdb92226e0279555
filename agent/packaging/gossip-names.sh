#!/bin/sh
# Keeps names resolving for as long as the containers and services of this host run.
#
# usage: names hold    at a shutdown, return when the other services have stopped
#        names await   at boot, return when the agent and the resolver have started
#        names check   warn of the units that this host stops after its names
#
# Before=docker.service would be shorter. But some hosts start the agent after Docker, and systemd
# breaks that cycle by not starting one of them. So this script waits for the jobs of systemd, and
# never for one that waits for the agent. Its tests are in examples/tests/journeys/names_test.go.
self=gossip-names.service

# A service that is only a tag is not drained, so its clients must see the agent end at once. A tag
# is ignored if the agent defines a service of that name.
has_tag_service() {
	for name in $(timeout 5 gossip tags ls | sed -n -e 's/^role=//p' -e 's/^svc:\([^=]*\)=.*/\1/p'); do
		# The tag svc:gossip only lets Prometheus find the agent, which serves it to the end.
		[ "$name" != gossip ] || continue
		if [ -z "$(timeout 5 gossip service ls -- "$name" 2>/dev/null)" ]; then
			echo "gossip: warning: DNS names stop resolving early in a shutdown, because the service $name is only a tag;" \
				"define it with 'sudo gossip service init'" >&2
			return 0
		fi
	done
	return 1
}

needs_names() {
	systemctl -q is-enabled docker.service 2>/dev/null ||
		systemctl -q is-active gossip-dns.service ||
		ls /etc/gossip/agent.d/service-*.hcl >/dev/null 2>&1
}

# A job that must follow the stop of the agent is "waiting", so it does not count. Neither does a
# login session, which is no service, and often hangs.
others_are_stopping() {
	systemctl list-jobs --no-legend --full |
		grep -v -e " $self " -e ' session-[^ ]*\.scope ' |
		grep -qE '\.(service|scope|socket|mount) +stop +running'
}

hold() {
	if ! needs_names || has_tag_service; then
		return 0
	fi

	# Between the end of one job and the start of the next, none runs. So one look is not enough.
	quiet_looks=0
	while [ $quiet_looks -lt 3 ]; do
		sleep 0.1
		if others_are_stopping; then
			quiet_looks=0
		else
			quiet_looks=$((quiet_looks + 1))
		fi
	done
}

# check_order UNIT...: warn and fail if the agent or the resolver starts after one of the units, also
# by way of other units.
check_order() {
	earlier=$(systemctl list-dependencies --after --all --plain --full $self 2>/dev/null | sed 's/.* //')
	status=0
	for unit; do
		if printf '%s\n' "$earlier" | grep -qxF "$unit"; then
			echo "gossip: warning: $unit cannot resolve gossip names at boot and shutdown, because the agent or the resolver" \
				"starts after it; remove that order (see: systemctl list-dependencies --after --all $self)" >&2
			status=1
		fi
	done
	return $status
}

is_starting() {
	systemctl list-jobs --no-legend --full $self | grep -q ' start '
}

await() {
	is_starting || return 0
	check_order docker.service || return 0
	while is_starting; do
		sleep 0.2
	done
}

# service_units prints the units of 'gossip service init -unit'.
service_units() {
	grep -ohs -e ' -unit "[^"]*"' /etc/systemd/system/gossip-install-*@.service | cut -d'"' -f2
}

case ${1-} in
hold) hold ;;
await) await ;;
check) check_order docker.service $(service_units) ;;
*) echo "usage: $0 hold|await|check" >&2 && exit 2 ;;
esac
