# Demikernel's sections, as a user leaves them: with placeholders in what the device does not need, and a key twice.
demikernel:
  local_ipv4_addr: 10.77.0.2
  local_link_addr: "ff:ff:ff:ff:ff:ff"
raw_socket:
  linux_interface_name: "eth1"
  xdp_interface_index: 0
dpdk:
  eal_init: ["", "-c", "0x3", "-a", "03:00.1","--proc-type=auto"]
tcp_socket_options:
  nodelay: true
inetstack_config:
  mtu: 1500
  mss: 1200
  arp_table:
    "ff:ff:ff:ff:ff:ff": "XX.XX.XX.XX"
    "ff:ff:ff:ff:ff:ff": "YY.YY.YY.YY"
