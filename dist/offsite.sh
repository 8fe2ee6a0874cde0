#!/bin/bash
# minidb-offsite — copies the directory of a continuous backup to a remote of rclone.
#
# Each source has a folder of its own there, which is a continuous backup again.  So another cluster
# neither mixes with a copy nor makes it old.  A round compares names and sizes, and remembers
# only --retain: it may be interrupted anywhere, and may run beside another one.
#
#   - Files of a backup only grow, so none is replaced by a shorter one.
#   - The open increment goes after the finished ones, and a manifest after the rest of its base.
#   - A file is removed for its age, and never because the directory lacks it.
set -euo pipefail
shopt -s nullglob
umask 077 # the remote may be a mounted directory
export LC_ALL=C
PATH+=:$(dirname "$0") # minidb-cli is installed beside it

usage() {
    cat <<END
usage: minidb-offsite [OPTION ...] DIR REMOTE:PATH

Copies the continuous backup in DIR to a remote of rclone, into a folder for each source.

  --retain TIME        how far back the copy restores, if further than DIR; m is minutes
                       (as before, at first 7d)
  --every SECONDS      goes on, with such a pause between rounds
  --metrics-file FILE  tells Prometheus there when the copy was last up to date

rclone finds its remotes as usual, such as in the file that RCLONE_CONFIG names.
END
}

# All that it says on standard error is an error, which systemd's journal takes from this prefix.
priority=
[ "${JOURNAL_STREAM:-none}" != "$(stat -Lc %d:%i /proc/$$/fd/2 2>&1)" ] || priority='<3>'
say() { echo "${priority}minidb-offsite: $*" >&2; }

refuse() {
    say "$*; see --help"
    exit 2
}

NAME='[0-9]{8}T[0-9]{6}\.[0-9]{3}Z\.(aof|aof\.open|base/[^ ]+)'
PAUSE_S=20 # between copies of the changes while a base is uploaded, without --every
GAP_S=120  # increments are at most a minute long; of a longer gap between them so much counts
WEEK_S=604800 # the default of --retain, and how long a much shorter one waits at most
SLOWEST=131072 # bytes a second at which the upload of one file is still taken to get on

# ── what there is ────────────────────────────────────────────────────────────────────────────────

# Of lines "NAME SIZE" those of a backup's files, in the order of their times.
files_pick() { { grep -E "^$NAME [0-9]+$" || true; } | sort; }

# Writes "NAME SIZE SOURCE" for each file of the directory into $work/here.  The open increment is
# set aside first: it grows, and if it is finished meanwhile, the listing has it.
scan() {
    local file
    rm -rf "$work/open"
    mkdir "$work/open"
    for file in "$dir"/*Z.aof.open; do
        cp --preserve=timestamps "$file" "$work/open" 2>"$work/why" || [ ! -e "$file" ] ||
            { say "$(<"$work/why")" && return 1; }
    done
    (cd "$dir" && find -L . "$work/open" -ignore_readdir_race -mindepth 1 -maxdepth 2 \
        \( -path './*.open' -o -path './[!0-9]*' \) -prune -o -type f -printf '%P %s\n') |
        files_pick | DIR=$dir OPEN=$work/open awk '
        # The first line ends with a position, which begins with the source.
        function source_in(file, otherwise,    line) {
            getline line <file
            close(file)
            sub(/^#minidb changes [0-9]+ /, "", line)
            return line ~ /^[0-9a-f]+-/ && index(line, "-") == 17 ? substr(line, 1, 8) : otherwise
        }
        /\// {
            print $0, source_in(ENVIRON["DIR"] "/" substr($1, 1, 25) "/position", "unknown")
            next
        }
        # One that is damaged goes with the one before.
        (last = source_in(ENVIRON[$1 ~ /open$/ ? "OPEN" : "DIR"] "/" $1, last)) != "" {
            print $0, last
        }' >"$work/here"
}

# The next round is the next try.  Before an upload rclone would try to create the bucket, and give
# up if the key is limited to that bucket.
rclone() {
    RCLONE_S3_NO_CHECK_BUCKET=true RCLONE_GCS_NO_CHECK_BUCKET=true RCLONE_OOS_NO_CHECK_BUCKET=true \
        RCLONE_AZUREBLOB_NO_CHECK_CONTAINER=true command rclone "$@" --retries 1 </dev/null
}

# Writes "NAME SIZE" for each file of a source's folder into $work/there, and of those and
# all others into $work/listed.
list() { # SOURCE
    local status=0
    rclone lsf --recursive --files-only --fast-list --format ps --separator ' ' "$remote$1" \
        2>"$work/why" | tee "$work/listed" | files_pick >"$work/there" || status=$?
    if [ $status = 3 ]; then
        # The folder is missing, and perhaps the bucket.  The upload shows whether that matters.
        command rclone mkdir "$remote$1" --retries 1 </dev/null || true
    elif [ $status != 0 ]; then
        cat "$work/why" >&2
        return 1
    fi
}

# ── what is to be done ───────────────────────────────────────────────────────────────────────────

# A folder remembers --retain in the name of a file, retain-SECONDS, which the listing shows anyway.
# A much shorter one may be a slip, so retain-SECONDS-until-TIME keeps the earlier one for a while.
# Sets `retain_s`, and prints the lines of the plan that bring those files up to date.
retention_plan() {
    local name period end now kept=0 held=0
    now=$(date +%s)
    while read -r name; do
        IFS=- read -r _ period _ end <<<"$name"
        if [ -n "$end" ] && ((now < end && period > asked_s)); then
            ((held > period)) || held=$period
        elif [ -z "$end" ] && ((asked_s == 0 || asked_s == period)); then
            ((kept > period)) || kept=$period
        else
            echo "needless $name"
            if [ -z "$end" ] && ((asked_s < period / 2)); then
                echo "mark $name-until-$((now + (period < WEEK_S ? period : WEEK_S)))"
                ((held > period)) || held=$period
            fi
        fi
    done < <(sed -nE 's/^(retain-[1-9][0-9]*(-until-[1-9][0-9]*)?) [0-9]+$/\1/p' "$work/listed")
    ((asked_s == 0 || kept != 0)) || echo "mark retain-$asked_s"
    retain_s=$((asked_s ? asked_s : kept ? kept : WEEK_S))
    ((retain_s > held)) || retain_s=$held
}

# Writes lines "KIND NAME" into $work/SOURCE.plan:
#
#   finished, open    an increment to send
#   lacking           a file of a base to send, and its size
#   mark              a file that remembers --retain
#   old, needless     a base and another file to remove, once all bases have arrived
#
# The newest base that is older than --retain stays, with the increment in which it began and all
# that follows.  So does all that the directory has.  It has to be that old both by the clock and by
# the increments that follow it, to which a clock that jumps adds next to nothing.
plan() { # SOURCE
    local retain_s
    retention_plan >"$work/$1.plan"
    awk -v source="$1" -v retain="$retain_s" -v gap="$GAP_S" \
        -v limit="$(date -u -d "-$retain_s seconds" +%Y%m%dT%H%M%S.%3NZ)" '
        function id(name) { return substr(name, 1, 20) }
        function size_there(name) { return name in there ? there[name] : -1 }

        # Between two ids.  The days between them do not count.
        function seconds_between(early, late) {
            return (second_of_day(late) - second_of_day(early) + 86400) % 86400
        }
        function second_of_day(at) {
            return substr(at, 10, 2) * 3600 + substr(at, 12, 2) * 60 + substr(at, 14, 6)
        }

        # The newest id after which the remote has `retain` seconds of recording.
        function recorded_limit(    i, at, later, step, sum) {
            for (i = theirs_count; i >= 1 && sum < retain; i--) {
                at = id(theirs[i])
                step = later == "" ? 0 : seconds_between(at, later)
                sum += step < gap ? step : gap
                later = at
            }
            return sum < retain ? "" : at
        }

        function plan_sending(name, size,    finished) {
            finished = id(name) ".aof"
            if (name ~ /\//) {
                if (size > size_there(name)) print "lacking", name, size
            } else if (size > size_there(finished) && size > size_there(finished ".open")) {
                if (name == finished) print "finished", name
                else if (!(finished in here)) print "open", name
            }
        }

        function plan_removal(name) {
            if (name ~ /\//) {
                if (id(name) < kept) print "old", id(name) ".base"
            } else if (id(name) < first && !(name in here)) {
                print "needless", name
            } else if (name ~ /open$/ && there[name] <= size_there(id(name) ".aof")) {
                print "needless", name # it has arrived under its final name
            }
        }

        NF == 2 { there[theirs[++theirs_count] = $1] = $2 + 0 }
        NF == 3 && $3 "" == source "" {
            here[ours[++ours_count] = $1] = $2 + 0
            if (oldest == "" && /\//) oldest = id($1)
        }

        END {
            for (i = 1; i <= ours_count; i++) plan_sending(ours[i], here[ours[i]])
            if ((at = recorded_limit()) < limit) limit = at
            for (i = 1; i <= theirs_count; i++) {
                at = id(theirs[i])
                if (theirs[i] ~ /\/manifest$/ && at <= limit && at <= oldest) kept = at
            }
            for (i = 1; i <= theirs_count && id(theirs[i]) < kept; i++) {
                if (theirs[i] !~ /\//) first = id(theirs[i])
            }
            for (i = 1; i <= theirs_count; i++) plan_removal(theirs[i])
        }' "$work/there" "$work/here" | uniq >>"$work/$1.plan"
}

planned() { sed -n "s/^$2 //p" "$work/$1.plan"; } # SOURCE KIND

# ── doing it ─────────────────────────────────────────────────────────────────────────────────────

# Runs a command of rclone on the files of a kind, if there are any.
on_planned() { # SOURCE KIND COMMAND ARGUMENT...
    planned "$1" "$2" >"$work/names"
    [ ! -s "$work/names" ] || rclone "${@:3}" --files-from-raw "$work/names"
}

changes_send() { # SOURCE
    local copy=(copy --no-traverse --size-only --check-first --order-by name)
    on_planned "$1" finished "${copy[@]}" "$dir" "$remote$1"
    on_planned "$1" open "${copy[@]}" "$work/open" "$remote$1"
}

# A damaged base stays away: it would make good ones needless.  It does not hold up the others.
bases_send() { # SOURCE/BASE...
    local base from status=0
    for base in "$@"; do
        from=$dir/${base#*/}
        if ! minidb-cli backup --list "$from" >/dev/null; then
            say "$from is damaged, so it is not copied; delete it"
            status=1
            continue
        fi
        rclone copy --size-only --check-first --order-by size --exclude /manifest \
            "$from" "$remote$base"
        rclone copy --size-only "$from/manifest" "$remote$base"
        echo "$remote$base: the base has arrived"
    done
    return $status
}

retention_mark() { # SOURCE
    local name
    echo "minidb-offsite remembers its --retain in the name of this file." >"$work/mark"
    for name in $(planned "$1" mark); do
        rclone copyto --size-only "$work/mark" "$remote$1/$name"
        [[ $name != *-until-* ]] ||
            say "$remote$1 will keep only $asked_s seconds from" \
                "$(date -u -d "@${name##*-}" +%FT%TZ) on, and then loses the older history;" \
                "if that is not meant, give a longer --retain"
    done
}

old_remove() { # SOURCE
    local base
    for base in $(planned "$1" old); do
        rclone purge "$remote$1/$base"
        echo "$remote$1/$base: removed, since a later base is old enough"
    done
    on_planned "$1" needless delete "$remote$1"
}

# ── a round ──────────────────────────────────────────────────────────────────────────────────────

# Without a value a gauge stays as it was.  The file keeps its size, so it can be served while it is
# replaced.
metrics_write() { # COPIED UPLOADING
    [ -n "$metrics" ] || return 0
    local name before value
    for name in copied uploading; do
        name=minidb_offsite_${name}_timestamp_seconds
        before=$(sed -n "s/^$name \([0-9]*\)$/\1/p" "$metrics" 2>/dev/null) || true
        value=${1:-${before:-0}}
        printf '# TYPE %s gauge\n%s %010d\n' "$name" "$name" "$((10#$value))"
        shift
    done >"$metrics.$$"
    chmod 644 "$metrics.$$"
    mv "$metrics.$$" "$metrics"
}

# Sends the changes of each source that has a base.  Sets `lacking` to the bases that have not
# arrived, the newest first, `files_lacking` to the number of their files that have not, and
# `largest` to the size of the largest of those.
pass() {
    local source
    began=$(date +%s)
    scan
    sources=$(awk '/\// && $3 != "unknown" { print $3 }' "$work/here" | sort -u)
    : >"$work/lacking"
    for source in $sources; do
        list "$source"
        plan "$source"
        changes_send "$source"
        planned "$source" lacking | sed "s,/.* , ,; s,^,$source/," >>"$work/lacking"
    done
    files_lacking=$(wc -l <"$work/lacking")
    largest=$(cut -d ' ' -f 2 "$work/lacking" | sort -n | tail -n 1)
    mapfile -t lacking < <(cut -d ' ' -f 1 "$work/lacking" | sort -u -r -t / -k 2)
}

# Prints why the copy cannot be up to date though all was sent.
directory_fault() {
    awk '
        !/\// { recorded = $3; next }
        { base = substr($1, 1, 25); has_base[$3] }
        !(base in is_whole) { is_whole[base] = 0 }
        /\/manifest / && $3 != "unknown" { is_whole[base] = 1 }
        END {
            for (base in is_whole)
                if (!is_whole[base]) print "has an incomplete " base "; delete it if it stays so"
            if (!(recorded in has_base)) print "has no base yet; the copy keeps what it has"
        }' "$work/here"
}

# The changes go on while bases are uploaded.  An upload excuses the copy only once it gets further
# than those before it, and after each file for as long as the largest of the rest may take.
bases_await() {
    local upload tick before=$files_lacking excused_until=0
    bases_send "${lacking[@]}" &
    upload=$!
    for ((tick = 1; ; tick++)); do
        kill -0 $upload 2>/dev/null || break
        sleep 0.2
        if ((tick % (${every:-$PAUSE_S} * 5) == 0)); then
            pass
            ((files_lacking >= before)) || excused_until=$((SECONDS + 2 + ${largest:-0} / SLOWEST))
            ((SECONDS >= excused_until)) || metrics_write '' "$(date +%s)"
            before=$files_lacking
        fi
    done
    wait $upload
}

round() {
    local began sources source lacking files_lacking largest sent fault
    metrics_write '' ''
    pass
    while [ ${#lacking[@]} != 0 ]; do
        sent=${lacking[*]}
        bases_await
        pass
        [ "${lacking[*]}" != "$sent" ] || { say "$remote does not list $sent" && return 1; }
    done
    fault=$(directory_fault)
    [ -z "$fault" ] || { say "$dir ${fault%%$'\n'*}" && return 1; }
    metrics_write "$began" 0
    for source in $sources; do
        retention_mark "$source"
        old_remove "$source"
    done
}

# In a process group of its own, so that a signal is heard at once, and nothing is left behind.
job_run() {
    set -m
    "$@" &
    job=$!
    set +m
    status=0
    wait $job || status=$?
    job_end
}

job_end() {
    [ -z "$job" ] || kill -- "-$job" 2>/dev/null || true
    job=''
}

# ── the command line ─────────────────────────────────────────────────────────────────────────────

retain='' asked_s=0 every='' metrics='' words=()
while [ $# != 0 ]; do
    case $1 in
    --help) usage && exit ;;
    --retain | --every | --metrics-file)
        [ -n "${2:-}" ] || refuse "$1 needs a value"
        case $1 in
        --retain) retain=$2 ;;
        --every) every=$2 ;;
        *) metrics=$2 ;;
        esac
        shift
        ;;
    -*) refuse "there is no option ${1%%=*}" ;;
    *) words+=("$1") ;;
    esac
    shift
done
[ ${#words[@]} = 2 ] || refuse "name a directory and a remote"
dir=$(realpath -m "${words[0]}") remote=${words[1]}
[[ $remote = *:* || $remote = /* ]] || refuse "the last word is no remote, such as offsite:shop"
if [[ $remote != /* && $remote = *[=@]* ]]; then # it may have credentials, which rclone prints too
    export RCLONE_CONFIG_MINIDB_REMOTE_TYPE=alias RCLONE_CONFIG_MINIDB_REMOTE_REMOTE=$remote
    remote=minidb_remote:
fi
[[ $remote = *[:/] ]] || remote+=/
[[ $every =~ ^([1-9][0-9]{0,5})?$ ]] || refuse "--every takes seconds"
[[ $retain =~ ^([1-9][0-9]{0,8}[smhd])?$ ]] ||
    refuse "--retain takes a time with a unit, such as 30d"
declare -A seconds=([s]=1 [m]=60 [h]=3600 [d]=86400)
[ -z "$retain" ] || asked_s=$((${retain%?} * ${seconds[${retain: -1}]}))
for program in rclone minidb-cli; do
    type -P $program >/dev/null || { say "$program is not installed" && exit 1; }
done

job='' work=$(mktemp -d)
trap 'job_end; rm -rf "$work"' EXIT
trap 'exit 143' TERM INT HUP
while true; do
    job_run round
    [ $status = 0 ] || say "the round has failed"
    [ -n "$every" ] || exit $((status != 0))
    job_run sleep "$every"
done
