#!/usr/bin/env bash
# usage: kernel.sh [TEST FLAG]...
# Runs the tests of a check's private view on Debian 12's Linux 6.1, as root and as a user. Containers share the kernel of their
# host, so this boots an emulated machine. It has no network, and needs neither root nor KVM.
#
# It needs amd64, qemu-system-x86 and e2fsprogs. On Debian 12, apt downloads the rest. Elsewhere, set KERNEL_DEBS to a directory with
# the packages linux-image-6.1.*-cloud-amd64 and busybox-static.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin

fail() {
	echo "kernel.sh: $*" >&2
	exit 1
}

hash qemu-system-x86_64 mkfs.ext4 || fail "install qemu-system-x86 and e2fsprogs"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
root=$scratch/root
umask 022

debs=${KERNEL_DEBS:-$scratch}
if [ "$debs" = "$scratch" ]; then
	image=$(apt-cache depends linux-image-cloud-amd64 | grep -o 'linux-image-6\.1\..*') ||
		fail "apt has no Linux 6.1: run apt-get update on Debian 12, or set KERNEL_DEBS"
	(cd "$debs" && apt-get -qq -o APT::Sandbox::User="$(id -un)" download "$image" busybox-static)
fi
dpkg-deb --fsys-tarfile "$debs"/linux-image-6.1.*.deb | tar -x -C "$scratch" --wildcards './boot/vmlinuz-*' '*/overlay.ko'
dpkg-deb -x "$debs"/busybox-static*.deb "$root"
mkdir -p "$root"/{dev,etc,proc,tmp}
cp "$scratch"/lib/modules/*/kernel/fs/overlayfs/overlay.ko "$root"

# The checks in the tests rely on these programs, which busybox lacks or has in a simpler form.
for name in sh find grep printenv touch unshare; do
	program=$(type -P "$name")
	cp "$program" "$root/bin"
	ldd "$program" | grep -o '/[^ ]*' | xargs cp --parents -t "$root"
done

CGO_ENABLED=0 "${GO:-go}" test -c -vet=off -o "$root/bin/mirror.test" ./sync/mirror
tests=$(grep -ohP '^func \KTest\w+' sync/mirror/check*_linux_test.go sync/mirror/remove_dirs_linux_test.go | paste -sd '|')
echo "PATH=/bin mirror.test -test.v -test.timeout 25m -test.run '^($tests)\$' ${*@Q}" >"$root/tests"

printf '%s\n' root:x:0:0::/:/bin/sh user:x:1000:1000::/:/bin/sh >"$root/etc/passwd"
cat >"$root/init" <<'END'
#!/bin/sh
export PATH=/bin
busybox mount -t proc proc /proc
busybox --install -s /bin
mount -t devtmpfs dev /dev
chmod 1777 /tmp
insmod /overlay.ko
for name in user root; do
	su "$name" /tests && echo "passed as $name on Linux $(uname -r)"
done
reboot -f
END
chmod 755 "$root/init"
mkfs.ext4 -q -d "$root" "$scratch/disk" 512M >/dev/null

# This kernel has NVMe and ext4 built in, so it needs no initrd.
timeout --foreground 1h qemu-system-x86_64 -m 1024 -nodefaults -display none -serial stdio -no-reboot \
	-drive "file=$scratch/disk,format=raw,if=none,id=disk,cache=unsafe" -device nvme,drive=disk,serial=disk \
	-kernel "$scratch"/boot/vmlinuz-* -append 'root=/dev/nvme0n1 rootwait rw init=/init console=ttyS0 loglevel=1 panic=-1 mitigations=off' \
	</dev/null | tee "$scratch/log" | grep -av --line-buffered '^=== '

! grep -aq -e '--- SKIP' -e 'no tests to run' "$scratch/log" || fail "tests were skipped"
for name in user root; do
	grep -aq "^passed as $name" "$scratch/log" || fail "the tests have not passed as $name"
done
