package gateway

import "errors"

// dhcp fails, because the DHCP library does not compile for WebAssembly.
func (s *server) dhcp() (service, error) {
	return service{}, errors.New("DHCP is not available in WebAssembly: give the clients static addresses")
}
