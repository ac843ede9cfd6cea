# Summarizes a report in the format of lcov for `ci/sim coverage`.
#
# Variables: `root` is the root of the tree, `parts` lists directories in it, and `missed` is the file that gets the
# lines that were never executed.
BEGIN { count = split(parts, part, " "); FS = "[:,]" }

/^SF:/ {
  file = substr($0, length("SF:" root "/") + 1)
  ranges = first = current = ""
  for (i = 1; i <= count; i++) if (index(file, part[i] "/") == 1) current = part[i]
}

/^DA:/ && current != "" {
  lines[current]++
  if ($3 > 0) {
    executed[current]++
    end_range()
  } else {
    if (first == "") first = $2
    last = $2
  }
}

/^end_of_record/ {
  end_range()
  if (ranges != "") print file ":" ranges > missed
}

END {
  print "| directory | lines | executed |\n|---|--:|--:|"
  for (i = 1; i <= count; i++) {
    row("`" part[i] "`", lines[part[i]], executed[part[i]])
    all_lines += lines[part[i]]
    all_executed += executed[part[i]]
  }
  row("all", all_lines, all_executed)
}

function end_range() {
  if (first != "") ranges = ranges " " first (last > first ? "-" last : "")
  first = ""
}

function row(name, all, some) {
  printf "| %s | %d | %.1f %% |\n", name, all, all ? 100 * some / all : 0
}
