#!/bin/sh
# man.sh TEMPLATE PROGRAM|HEADER VERSION: a manual page on standard output. In
# the template stand alone in a line:
#   @OPTIONS@  the options, from PROGRAM --help
#   @VERBS@    all verbs with theirs, from the --help of each
#   @HEADER@   what HEADER declares, with its comments
set -eu
template=$1 source=$2 version=$3

# Of a --help text the part $1: "options", or "verb" for the whole of a verb.
to_roff() {
  awk -v part="$1" '
    function safe(text) {
      gsub(/\\/, "\\e", text)
      gsub(/-/, "\\-", text)
      if (text ~ /^[.\x27]/) text = "\\&" text
      return text
    }
    BEGIN { section = "about" }
    /^[Uu]sage: / {
      if (part == "verb") {
        sub(/^Usage: /, "")
        print ".SS " safe($0)
        print safe(about)
      }
      section = "usage"
      next
    }
    section == "about" { about = about $0 " "; next }
    /^Examples:$/ && part == "verb" { section = "examples"; print ".PP\n.EX"; next }
    section == "examples" {
      if (/^ /) print safe($0)
      next
    }
    END { if (section == "examples") print ".EE" }
    /^(Options|Arguments|Positionals):$/ { section = $1; next }
    /^[A-Z][a-z]+:$/ && section ~ /^(usage|commands)$/ { section = "commands"; next }
    # The first unindented line behind the lists begins the notes.
    /^[^ ]/ && section != "notes" {
      if (part == "options") exit
      section = "notes"
      print ".PP"
    }
    section == "notes" {
      if ($0 == "") print ".PP"
      else if (indented && /^[^ ]/) print ".br\n" safe($0)
      else print safe($0)
      indented = /^ /
      next
    }
    section == "usage" || section == "commands" || $0 == "" { next }
    /-h,--help/ && part == "verb" { next }
    # Names stand in columns 3 to 30, what they mean behind them.
    /^  [^ ]/ {
      name = $0
      meaning = ""
      if (substr($0, 30, 1) == " ") {
        name = substr($0, 1, 30)
        meaning = substr($0, 31)
      }
      sub(/^ +/, "", name)
      sub(/ +$/, "", name)
      if (section == "Positionals:") sub(/ .*/, "", name)
      gsub(/TEXT:/, "", name)
      sub(/U?INT(:.*)?$/, "N", name)
      print ".TP\n.B " safe(name)
      if (meaning != "") print safe(meaning)
      next
    }
    { sub(/^ +/, ""); print safe($0) }
  '
}

verbs_below() {
  "$source" "$@" --help |
    awk '/^(Arguments|Options|Examples):$/ { done = 1 } !done && /^  [a-z]/ && listing { print $1 }
         /^[^ ]/ { listing = /^[A-Z][a-z]+:$/ }'
}

verbs() {
  for verb in $(verbs_below); do
    below=$(verbs_below "$verb")
    "$source" "$verb" --help | to_roff verb
    for second in $below; do
      "$source" "$verb" "$second" --help | to_roff verb
    done
  done
}

header() {
  echo .EX
  awk '/^\/\* ---- limits/ { on = 1 } /^\/\* clang-format on/ { on = 0 } on' "$source" |
    sed -e 's/KV739_API //' -e 's/\\/\\e/g' -e 's/-/\\-/g' -e "s/^[.']/\\\\\\&&/"
  echo .EE
}

while IFS= read -r line; do
  case $line in
    @OPTIONS@) "$source" --help | to_roff options ;;
    @VERBS@) verbs ;;
    @HEADER@) header ;;
    *) printf '%s\n' "$line" | sed "s/@VERSION@/$version/" ;;
  esac
done < "$template"
