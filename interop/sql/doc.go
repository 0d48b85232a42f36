// Package sql tests database/sql, whose pool keeps connections open for hours, with a small driver
// that dials through a Ringtail host. Package database has the recipes for real drivers.
//
// Some tests cover hours of virtual time ([testing/synctest]), which works for unmodified hosts on
// an in-memory link. They check that keep-alives detect a cut cable, that idle connections stay
// open for hours, and that the pool replaces its connections after the server crashes. Virtual time
// does not work with a TAP device or a NIC, because connections then wait on file descriptors.
// To test your own program in this way, use package ringtailtest.
package sql
