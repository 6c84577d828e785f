#!/bin/sh
# Makes one package for Linux from the source at hand: dist/syncagent_VERSION_ARCH.deb, dist/syncagent-VERSION-1.ARCH.rpm or
# dist/syncagent-VERSION-linux-ARCH.tar.gz. Needs dpkg-deb, rpmbuild or GNU tar; nothing else, and no root. The same commit
# gives the same bytes.
#
# usage: configs/package.sh deb|rpm|tar VERSION GOARCH PROGRAM HOST_PROGRAM
# PROGRAM is packed, with the licences that licenses.sh has written beside it.
# HOST_PROGRAM is the same for this machine, and writes completions and man pages.
set -eu
cd "$(dirname "$0")/.."
kind=$1 version=${2#v} arch=$3 program=$4 host=$5
# An archive of the source has no history, but its files have the time of the commit.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y go.mod)}
export SOURCE_DATE_EPOCH
# Package managers sort what follows ~ before the release itself. A commit sorts by its time, as a hash does not.
build=git$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M%S)
case $version in
*+*) version=${version%%+*}+$build.${version#*+} ;;
[0-9]*.*) version=$(echo "$version" | sed -E '/^[0-9.]+-([0-9]+-g[0-9a-f]+|dirty)/!s/-/~/') ;;
*) version=0.0.0~$build.$version ;;
esac
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
mkdir -p "$root" dist

put() { install -D -m "$1" "$2" "$root/$3"; }

summary='keeps values and files in sync across hosts'
description='One agent runs on every host. Any host may write what the policy allows; every
host ends up with the same data, as values and as files. Nobody is the leader.'

# stage lays the files out as they lie on a host. All kinds of package hold the same ones.
stage() {
	put 755 "$program" usr/bin/syncagent
	for unit in syncagent syncagent-mirror@ syncagent-render@ syncagent-services; do
		put 644 "configs/$unit.service" "usr/lib/systemd/system/$unit.service"
		put 644 configs/stop.conf "usr/lib/systemd/system/$unit.service.d/~stop.conf"
	done
	put 644 configs/syncagent-shutdown.service usr/lib/systemd/system/syncagent-shutdown.service
	put 644 configs/syncagent.preset usr/lib/systemd/system-preset/90-syncagent.preset
	put 644 configs/syncagent.sysusers usr/lib/sysusers.d/syncagent.conf
	put 755 configs/acme-hook usr/share/syncagent/acme-hook
	put 755 configs/dehydrated-hook usr/share/syncagent/dehydrated-hook
	for f in configs/haproxy/*; do put 644 "$f" "usr/share/syncagent/haproxy/$(basename "$f")"; done
	# Not in /etc: init and join write the configuration there, and an upgrade would ask about every host's, or replace it.
	put 644 configs/syncagent.yaml usr/share/doc/syncagent/syncagent.yaml
	install -d "$root/etc/syncagent"
	put 644 configs/etc.gitignore usr/share/syncagent/gitignore
	for f in *.md LICENSE docs/*.md docs/*.svg docs/*.png agent/api/v1/syncagent.proto; do # as in the source, for their links
		put 644 "$f" "usr/share/doc/syncagent/$f"
	done
	if [ -e "$program-licenses.txt" ]; then
		put 644 "$program-licenses.txt" usr/share/doc/syncagent/licenses.txt
	else
		echo "$0: warning: this package lacks the licences of the linked modules; run configs/licenses.sh $program first" >&2
	fi
	for f in configs/alerts.yml configs/dashboard.json configs/github-actions.yml; do put 644 "$f" "usr/share/doc/syncagent/$(basename "$f")"; done
	"$host" completion bash >"$work/bash"
	put 644 "$work/bash" usr/share/bash-completion/completions/syncagent
	"$host" completion zsh >"$work/zsh"
	case $kind in rpm) put 644 "$work/zsh" usr/share/zsh/site-functions/_syncagent ;; *) put 644 "$work/zsh" usr/share/zsh/vendor-completions/_syncagent ;; esac
	"$host" completion fish >"$work/fish"
	put 644 "$work/fish" usr/share/fish/vendor_completions.d/syncagent.fish
	"$host" completion powershell >"$work/ps1"
	put 644 "$work/ps1" usr/share/doc/syncagent/completion.ps1
	mkdir "$work/man"
	"$host" manpage "$work/man"
	for f in "$work"/man/*.1; do
		gzip -9n "$f"
		put 644 "$f.gz" "usr/share/man/man1/$(basename "$f").gz"
	done
	find "$root" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
}

# What both package managers run. Nothing is started before init or join; an upgrade restarts what runs. A service that does
# not start again is systemd's to report, and no reason to leave the package half installed.
# The .gitignore is a copy that the package does not own: an operator may edit it, and it has to stay with the keys after a purge.
after_install='if command -v systemd-sysusers >/dev/null; then systemd-sysusers syncagent.conf; fi
[ -e /etc/syncagent/.gitignore ] || install -m 644 /usr/share/syncagent/gitignore /etc/syncagent/.gitignore || true
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	if [ -e /etc/syncagent/enabled ]; then
		while read -r unit; do
			if grep -qsxF "$unit" /etc/syncagent/stopped; then now=; else now=--now; fi
			systemctl enable $now "$unit" || true
		done </etc/syncagent/enabled
		rm -f /etc/syncagent/enabled /etc/syncagent/stopped
	fi
	# The restart after an upgrade pulls in no units.
	if [ "$(systemctl is-active syncagent.service)" = active ]; then systemctl start --no-block syncagent-shutdown.service || true; fi
fi'
# Without the job mode, the restart of a service would start an agent that the operator has stopped.
restart='if [ -d /run/systemd/system ]; then systemctl try-restart --job-mode=ignore-requirements syncagent.service "syncagent-mirror@*.service" "syncagent-render@*.service" syncagent-services.service || true; fi'
# A host that skips releases may still have .env files, which its follower needs until the restart. The agent has an alarm for a failure.
convert='syncagent services convert --quiet || true'
# The services that were enabled are written down, and enabled again when the package is installed again. Stopped ones stay stopped.
before_remove='if [ -d /run/systemd/system ]; then
	for link in /etc/systemd/system/*.wants/syncagent*; do
		[ -L "$link" ] || continue
		unit=${link##*/}
		echo "$unit" >>/etc/syncagent/enabled
		if [ "$(systemctl is-active "$unit")" = inactive ]; then echo "$unit" >>/etc/syncagent/stopped; fi
	done
	systemctl disable --now syncagent-services.service || true
	systemctl stop "syncagent-mirror@*.service" "syncagent-render@*.service" || true
	for link in /etc/systemd/system/*.wants/syncagent-*@*; do # disabling the template would also remove masks
		if [ -L "$link" ]; then systemctl disable "${link##*/}" || true; fi
	done
	systemctl disable --now syncagent.service || true
	systemctl stop syncagent-shutdown.service || true
fi'
after_remove='if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi'
name_secrets='if [ -e /etc/syncagent/identity.key ] || [ -e /var/lib/syncagent ]; then
	echo "syncagent: the keys in /etc/syncagent stay valid, and /var/lib/syncagent* still has the values, including secrets."
	echo "syncagent: to remove this host for good, run syncagent acl retire on another one, and delete these directories."
fi'

pack_deb() {
	mkdir "$root/DEBIAN"
	cat >"$root/DEBIAN/control" <<END
Package: syncagent
Version: $version
Architecture: $arch
Maintainer: the authors of syncagent
Section: admin
Priority: optional
Suggests: bash-completion
Installed-Size: $(du -sk --apparent-size "$root" | cut -f1)
Description: $summary
$(echo "$description" | sed 's/^/ /')
END
	cat >"$root/usr/share/doc/syncagent/copyright" <<END
Copyright: the authors of syncagent
License: Apache-2.0, see /usr/share/common-licenses/Apache-2.0
The licences and notices of the linked modules are in /usr/share/doc/syncagent/licenses.txt
END
	case $version in *-*) changelog=changelog.Debian.gz ;; *) changelog=changelog.gz ;; esac # dpkg takes what follows - for a revision
	gzip -9n >"$root/usr/share/doc/syncagent/$changelog" <<END
syncagent ($version) unstable; urgency=medium

  * See CHANGELOG.md in /usr/share/doc/syncagent.

 -- the authors of syncagent <>  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
END
	(cd "$root" && find usr -type f | LC_ALL=C sort | xargs md5sum) >"$root/DEBIAN/md5sums"
	script() { printf '#!/bin/sh\nset -e\n%s\n' "$2" >"$root/DEBIAN/$1" && chmod 755 "$root/DEBIAN/$1"; }
	script postinst "[ \"\$1\" = configure ] || exit 0
$after_install
[ -z \"\$2\" ] || { $restart; }
$convert"
	script prerm "[ \"\$1\" = remove ] || exit 0
$before_remove"
	# Identity, admin key and data are the operator's: they stay, even when the package is purged.
	script postrm "$after_remove
if [ \"\$1\" = purge ]; then
	rm -f /etc/syncagent/syncagent.yaml /etc/syncagent/enabled /etc/syncagent/stopped /etc/syncagent/mirror-*.env /etc/syncagent/render-*.env
	rm -f /etc/syncagent/services/mirror-* /etc/syncagent/services/render-* /etc/syncagent/services/.lock
	rmdir /etc/syncagent/services 2>/dev/null || true
	$name_secrets
fi"
	find "$root" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
	dpkg-deb --root-owner-group -Zxz --build "$root" "dist/syncagent_${version}_$arch.deb"
}

# rpm never asks, and would move the configuration away if a package did not have it any more. The file is private, because
# cp keeps its mode when it puts one with an invitation there.
pack_rpm() {
	put 644 configs/syncagent.yaml etc/syncagent/syncagent.yaml
	case $arch in amd64) cpu=x86_64 ;; arm64) cpu=aarch64 ;; *) cpu=$arch ;; esac
	cat >"$work/syncagent.spec" <<END
Name: syncagent
Version: $(echo "$version" | tr - .)
Release: 1
Summary: $summary
License: Apache-2.0
AutoReqProv: no
%global _build_id_links none
%global __os_install_post %{nil}
%global _buildhost syncagent
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1
%description
$description
%post
$after_install
%preun
if [ \$1 -eq 0 ]; then $before_remove; fi
%postun
$after_remove
if [ \$1 -ge 1 ]; then $restart; else $name_secrets; fi
%posttrans
$convert
%files
%defattr(-,root,root)
%dir /etc/syncagent
%dir /usr/share/syncagent
%dir /usr/share/syncagent/haproxy
%dir /usr/lib/systemd/system/syncagent*.service.d
%config(noreplace) %attr(0600,root,root) /etc/syncagent/syncagent.yaml
$(cd "$root" && find usr -type f | sed -e 's|^|/|' -e 's|.*/LICENSE$|%license &|' -e 's|.*/licenses.txt$|%license &|' -e 's|^/usr/share/doc/|%doc &|' | LC_ALL=C sort)
END
	rpmbuild --quiet -bb --target "$cpu" --buildroot "$root" --noclean --define "_topdir $work/rpm" --define "_rpmdir $work" \
		--define "_rpmfilename syncagent-%{VERSION}-%{RELEASE}.%{ARCH}.rpm" "$work/syncagent.spec"
	mv "$work"/*.rpm dist/
}

pack_tar() {
	put 644 configs/etc.gitignore etc/syncagent/.gitignore # an archive has no script to copy it
	tar -C "$root" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -cf - . |
		gzip -9n >"dist/syncagent-$version-linux-$arch.tar.gz"
}

stage
"pack_$kind"
