# Writes the logs of a made-up shop, unless this machine has enough of its own. It ends with the program.
if [ -S /run/systemd/journal/socket ] || find /var/log/syslog /var/log/messages -mmin -2 2>&1 | grep -q '^/'; then exit; fi
number=0
while :; do
    # First a hundred lines at once.
    if [ $((number % 100)) = 0 ] || [ "$number" -gt 100 ]; then now=$(date -u +%FT%TZ); fi
    number=$((number + 1))
    trace=$(printf %08x $((number * 2654435761 % 4294967296)))
    user=$((number * 7 % 40)) ms=$((number * 37 % 400 + 3))
    case $((number % 17)) in
    0) level=error message='payment was declined' ;;
    5 | 11) level=warn message='the database is slow' ;;
    3 | 8 | 14) level=info message='order paid' ;;
    *) level=info message='page shown' ;;
    esac
    printf '{"time":"%s","level":"%s","msg":"%s","user":%d,"ms":%d,"trace_id":"%s"}\n' \
        "$now" $level "$message" $user $ms "$trace" >>shop.log || exit
    if [ $((number % 23)) = 0 ]; then
        printf '%s ERROR cannot send the invoice, trace_id=%s\n%s\n\t%s\n' "$now" "$trace" \
            'java.io.IOException: connection reset' 'at shop.Mail.send(Mail.java:42)' >>worker.log
    elif [ $((number % 3)) = 0 ]; then
        printf '%s INFO sent the invoice in %d ms, trace_id=%s\n' "$now" $ms "$trace" >>worker.log
    fi
    kill -0 $PPID || exit
    if [ "$number" -gt 100 ]; then sleep 0.$((number * 13 % 5 + 1)) || exit; fi
done
