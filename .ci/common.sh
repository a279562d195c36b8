# The functions that .ci/run and .ci/nightly share. Source this file in the root of the repository.

scratch=$(mktemp -d)
clean_up() {
    rm -r "$scratch"
    [ -z "${created_policy:-}" ] || rm "$created_policy"
    [ -z "${background_pid:-}" ] || kill -- "-$background_pid" 2>/dev/null || true
}
trap clean_up EXIT

# Without cached bytecode, every subprocess of the tests would compile the program again.
unset PYTHONDONTWRITEBYTECODE

# A failed check doesn't stop the others, so that one run reports every problem.
failures=()
check() {
    echo "[$SECONDS s] $*"
    "$@" || failures+=("$*")
}

report_checks() {
    if [ ${#failures[@]} != 0 ]; then
        printf 'Failed: %s\n' "${failures[@]}" >&2
        exit 1
    fi
    echo "All checks passed in $SECONDS s."
}

# Installs the missing programs of the tests that are marked `needs`. This requires root.
install_programs() {
    # Each entry is PROGRAM:PACKAGE, or one name for both.
    local entry missing=()
    for entry in chromium corosync corosync-qdevice corosync-qnetd corosync-vqsim ip:iproute2 tshark \
        /lib/systemd/systemd-journal-remote:systemd-journal-remote; do
        command -v "${entry%:*}" >/dev/null || missing+=("${entry#*:}")
    done
    [ ${#missing[@]} != 0 ] || return 0

    # The tests start their own daemons, so the services of these packages must not start.
    local policy=/usr/sbin/policy-rc.d
    if [ ! -e $policy ]; then
        printf '#!/bin/sh\nexit 101\n' >$policy
        chmod +x $policy
        created_policy=$policy
    fi
    apt-get update -q
    DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "${missing[@]}"
}
