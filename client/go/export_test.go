package kv739

var SlotOf = slotOf
