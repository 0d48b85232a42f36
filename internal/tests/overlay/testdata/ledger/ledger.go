// Package ledger is a library of package shop.
package ledger

// Entries counts orders.
var Entries int
