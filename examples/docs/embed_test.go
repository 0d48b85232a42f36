package examples_test

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail"
)

// The function of this file is that of docs/guides/libraries.md, "Fit a host into your program".

func configure(cfg *ringtail.Config, get func(key string) string) error {
	return cfg.FromEnv(func(name string) (string, bool) {
		return get(strings.ToLower(name)), true // an empty value is ignored
	})
}

func TestConfigure(t *testing.T) {
	file := map[string]string{"ringtail_hal": "tap:rt0", "ringtail_addr": "10.77.0.2/24,fd00::2/64", "ringtail_max_conns": "7"}
	cfg := ringtail.Config{MTU: 1400}
	if err := configure(&cfg, func(key string) string { return file[key] }); err != nil {
		t.Fatal(err)
	}
	if cfg.HAL != "tap:rt0" || len(cfg.Addrs) != 2 || cfg.Limits.Conns != 7 || cfg.MTU != 1400 {
		t.Errorf("the configuration is %+v", cfg)
	}
}
