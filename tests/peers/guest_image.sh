#!/usr/bin/env bash
# Builds the kernel, initrd, driver and disk of guest.py: `guest_image.sh MIRROR FOLDER`. install.sh runs it as root, in a temporary
# folder. The image has this machine's Debian release, so that it runs the binaries that are built here, and nothing of Navarch.
set -euo pipefail
mirror=$1 out=$2
umask 022
# shellcheck source=/dev/null
release=$(. /etc/os-release && echo "$VERSION_CODENAME")

# The kernel is only downloaded, because few of its modules are needed. Debian's cloud kernel lacks IPMI and hwmon.
# shellcheck disable=SC2016
unshare --mount mmdebstrap --variant=apt --include=systemd-sysv,udev,dbus,kmod,cloud-init,curl,xfsprogs,ipmitool,busybox-static \
    --aptopt="$(apt-config dump Acquire::Check-Valid-Until Acquire::Check-Date Acquire::http Acquire::https)" \
    --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/locale/*' \
    --customize-hook='export APT_CONFIG=$MMDEBSTRAP_APT_CONFIG
        apt-get download $(apt-cache depends --recurse --important linux-image-amd64 linux-headers-amd64 |
            grep -E "^linux-(image|headers|kbuild)-[0-9]" | grep -v unsigned)' "$release" root "$mirror"

for package in linux-*.deb; do dpkg-deb --extract "$package" root/kernel; done
[ -d root/kernel/lib ] || ln -s usr/lib root/kernel/lib
version=$(ls root/kernel/lib/modules)
cp "root/kernel/boot/vmlinuz-$version" "$out/kernel"
chroot root depmod --basedir /kernel "$version"

install -D -t driver "$(dirname "$0")/guest_driver.c"
echo 'obj-m := guest_driver.o' >driver/Kbuild
make -C root/kernel/usr/src/*-common O="$PWD/root/kernel/usr/src/linux-headers-$version" M="$PWD/driver" modules
cp driver/guest_driver.ko "$out"

mkdir -p initrd/{dev,root}
cp root/bin/busybox initrd
echo '#!/busybox sh' >initrd/init
chroot root modprobe --dirname /kernel --set-version "$version" --show-depends --all \
    virtio_pci virtio_blk virtio_net ext4 xfs nvme ipmi_si ipmi_devintf |
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r module; do
    cp "root$module" initrd
    echo "/busybox insmod /${module##*/}" >>initrd/init
done
cat >>initrd/init <<'END'
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 /dev/vda /root
exec /busybox switch_root /root /sbin/init
END
chmod +x initrd/init
(cd initrd && find . | ./busybox cpio -o -H newc) >"$out/initrd"
rm -r root/kernel

# The guest has no default route, no name server and no package source.
rm -f root/etc/{resolv.conf,hostname,apt/sources.list,apt/apt.conf.d/99mmdebstrap}
cat >root/etc/systemd/network/eth0.network <<'END'
[Match]
Name=eth0
[Network]
Address=10.0.2.15/24
LinkLocalAddressing=no
END
cat >root/etc/cloud/cloud.cfg.d/99-test.cfg <<'END'
datasource_list: [NoCloud]
network: {config: disabled}
apt: {preserve_sources_list: true}
locale: false
growpart: {mode: "off"}
resize_rootfs: false
END

# The test runs its commands in this shell.
cat >root/etc/systemd/system/test-shell.socket <<'END'
[Socket]
ListenStream=0.0.0.0:23
Accept=yes
[Install]
WantedBy=sockets.target
END
cat >root/etc/systemd/system/test-shell@.service <<'END'
[Service]
ExecStart=-/bin/sh
StandardInput=socket
END
chroot root systemctl enable systemd-networkd test-shell.socket
# These units would only cost time under emulation.
chroot root systemctl mask timers.target getty.target ipmievd.service systemd-binfmt.service

mke2fs -q -t ext4 -E lazy_itable_init=0 -d root "$out/disk" 3G
