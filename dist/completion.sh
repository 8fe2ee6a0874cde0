# shellcheck shell=bash
#
# Completion of minidb and minidb-cli in bash.  Options and their values are those of the program's
# own --help, commands those of `minidb-cli --help=commands`.

_minidb()
{
    local program=$1 word=$2 before=$3 rows row value=""
    if [[ ${COMP_WORDS[COMP_CWORD]} == "=" ]]; then # --port=
        word="" before=${COMP_WORDS[COMP_CWORD - 1]}
    elif [[ $before == "=" ]]; then # --port=70
        before=${COMP_WORDS[COMP_CWORD - 2]}
    fi
    # "-h, --host host": what stands between two spaces and the next two.
    rows=$("$program" --help 2>/dev/null | sed -nE '/^  -/{s/^  //;s/  .*//;p}')
    while IFS= read -r row; do
        if [[ ", $row," == *", $before"[\ ,]* ]]; then
            value=${row##* }
        fi
    done <<<"$rows"
    case $value in
    *"|"*) mapfile -t COMPREPLY < <(compgen -W "${value//|/ }" -- "$word") ;;
    path | DIR) mapfile -t COMPREPLY < <(compgen -f -- "$word") ;;
    "" | -*) _minidb_names "$program" "$word" "$before" "$rows" ;;
    esac
}

# Where no value is awaited: options; else the server's file, or the client's commands.
_minidb_names()
{
    local program=$1 word=$2 before=${3^^} names
    if [[ $word != -* && " BACKUP RESTORE IMPORT --FOLLOW --LIST " == *" $before "* ]]; then
        mapfile -t COMPREPLY < <(compgen -f -- "$word")
        return
    fi
    if [[ $word == -* ]]; then
        names=$(grep -oE -- '(^|, )--?[a-z0-9-]+' <<<"$4" | tr -d ', ')
    elif [[ $program != *-cli ]]; then
        mapfile -t COMPREPLY < <(compgen -f -- "$word")
        return
    else
        names=$("$program" --help=commands 2>/dev/null)
        if grep -qx -- "$before" <<<"$names"; then # CONFIG: its subcommands
            names=$(sed -n "s/^$before //p" <<<"$names")
        else
            names=$(grep -v ' ' <<<"$names")
        fi
        [[ $word != [a-z]* ]] || names=${names,,}
    fi
    mapfile -t COMPREPLY < <(compgen -W "$names" -- "$word")
}

complete -o filenames -F _minidb minidb minidb-cli
