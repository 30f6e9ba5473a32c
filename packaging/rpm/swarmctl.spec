Name: swarmctl
Version: @VERSION@
Release: 1
Summary: Cluster manager for Docker Engines, compatible with Docker Swarm
License: Apache-2.0
Group: System Environment/Daemons
Packager: The swarmctl authors <swarmctl@localhost>
Requires: iproute, nftables, iptables, conntrack-tools, procps-ng, util-linux, libstdc++.so.6()(64bit)
Recommends: (docker-ce or moby-engine), wireguard-tools, rsync, restic
# the programs are finished: no stripping, no build ids, no search for what scripts need
AutoReqProv: no
%global __os_install_post %{nil}
%global _build_id_links none
%global debug_package %{nil}

%description
swarmd runs beside the Docker Engine and serves its API; swarmctl has the
commands of Docker Swarm: services, stacks, secrets, configs, overlay networks
and published ports on every node.

%install
cp -a %{tree}/. %{buildroot}
# Only its own folders: the package "filesystem" owns /usr/bin and /usr/lib with other modes, and rpm refuses such a conflict.
(cd %{buildroot} && find usr -type d -name swarmctl -prune -print -o ! -type d -print) | sed 's|^|/|' >files

%files -f files
%defattr(-,root,root,-)
%config(noreplace) /etc/default/swarmd
%config(noreplace) /etc/needrestart/conf.d/swarmctl.conf

%pre
@UNITS@
refuse_old_cluster

%post
@UNITS@
replace_local_install
if [ "$1" = 1 ] && has_systemd; then systemctl enable $sockets swarmd.service; fi
start_units
remove_cache

%preun
@UNITS@
if [ "$1" = 0 ]; then
  refuse_in_swarm
  ! has_systemd || systemctl disable $sockets swarmd.service
  stop_units
fi

%postun
! [ -d /run/systemd/system ] || systemctl daemon-reload

%changelog
* %(LC_ALL=C date -u -d "@${SOURCE_DATE_EPOCH:-$(date +%%s)}" +'%%a %%b %%d %%Y') The swarmctl authors <swarmctl@localhost> - @VERSION@-1
- See /usr/share/doc/swarmctl/changelog.gz
