package Guest;
# Stubs for the parts of Proxmox VE that the HA manager loads. VMs are processes (see bin/guest), and notifications
# are discarded.
use strict;
use warnings;
use POSIX ();

BEGIN {
    $INC{$_} = __FILE__ for qw(
        PVE/QemuConfig.pm PVE/QemuServer.pm PVE/QemuServer/Monitor.pm PVE/API2/Qemu.pm
        PVE/LXC.pm PVE/LXC/Config.pm PVE/API2/LXC.pm PVE/API2/LXC/Status.pm
        PVE/RS/TFA.pm PVE/RS/ResourceScheduling/Static.pm PVE/RS/ResourceScheduling/Dynamic.pm Proxmox/RS/Notify.pm
    );
}

sub task { # Like the API, run the steps in a child process that the caller waits for.
    my ($kind, $vmid, @steps) = @_;
    require PVE::INotify;
    require PVE::ProcFSTools;
    require PVE::UPID;
    my $pid = fork() // die "fork: $!\n";
    if (!$pid) {
        for my $step (@steps) { system(@$step) == 0 or POSIX::_exit(1) }
        POSIX::_exit(0);
    }
    my $started = PVE::ProcFSTools::read_proc_starttime($pid);
    $SIG{CHLD} = 'IGNORE' if !$SIG{CHLD};
    return PVE::UPID::encode({
        node => PVE::INotify::nodename(), pid => $pid, pstart => $started, starttime => time(),
        type => $kind, id => $vmid, user => 'root@pam',
    });
}

package PVE::API2::Qemu;
sub vm_start { return Guest::task('qmstart', $_[1]->{vmid}, ['sleep', 2], ['guest', 'start', $_[1]->{vmid}]) }
sub vm_stop { return Guest::task('qmstop', $_[1]->{vmid}, ['guest', 'stop', $_[1]->{vmid}]) }
sub vm_shutdown { return Guest::task('qmshutdown', $_[1]->{vmid}, ['sleep', 3], ['guest', 'stop', $_[1]->{vmid}]) }
sub migrate_vm {
    my ($vmid, $from, $to) = $_[1]->@{qw(vmid node target)};
    my @paths = map { "/etc/pve/nodes/$_/qemu-server/$vmid.conf" } $from, $to;
    return Guest::task('qmigrate', $vmid, ['sleep', 3], ['guest', 'stop', $vmid], ['mv', @paths], ['ssh', $to, 'guest', 'start', $vmid]);
}

package PVE::QemuServer;
sub check_running { return system('guest', 'running', $_[0]) == 0 }

package PVE::QemuServer::Monitor;
sub mon_cmd { return { status => 'running' } }

package PVE::QemuConfig;
sub cfs_config_path { my ($class, $vmid, $node) = @_; return "nodes/$node/qemu-server/$vmid.conf" }
sub config_file { my ($class, @which) = @_; return '/etc/pve/' . $class->cfs_config_path(@which) }
sub load_config { return { cores => 1, memory => 512 } }
sub get_derived_property { return $_[2] eq 'max-cpu' ? 1 : 512 << 20 }

package Proxmox::RS::Notify;
sub parse_config { return bless {}, $_[0] }
sub send { return }

1;
