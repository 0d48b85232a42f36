# Reads the commands of the guide, so that the tests run what the reader sees.

# guide HEADING N [LANGUAGE] prints the Nth code block between a heading and the next one. It fails if there is none.
guide() {
	awk -v heading="$1" -v n="$2" -v fence="\`\`\`${3:-sh}" '
		/^##+ / { here = substr($0, index($0, " ") + 1) == heading }
		printing && /^```/ { exit }
		printing { print }
		here && $0 == fence && --n == 0 { printing = 1 }
		END { if (!printing) { print "FAILED: deploy.md lacks a code block under " heading > "/dev/stderr"; exit 1 } }
	' docs/guides/deploy.md
}
