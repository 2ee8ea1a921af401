using Kapell.Base;

namespace Kapell.Network.Proxy;

/// <summary>
/// The <c>--conntrack-*</c> flags. Unlike kube-proxy's they have no defaults: the proxy shares its machine, so it changes only the sysctls
/// whose flags are given.
/// </summary>
internal sealed class ConntrackFlags
{
    public const string Max = "nf_conntrack_max";
    private const long UsualPerCore = 32_768;
    private const long UsualMin = 131_072;

    private static readonly (string Flag, string Sysctl, string What)[] Timeouts =
    [
        ("conntrack-tcp-timeout-established", "nf_conntrack_tcp_timeout_established", "an idle established TCP connection"),
        ("conntrack-tcp-timeout-close-wait", "nf_conntrack_tcp_timeout_close_wait", "a TCP connection in CLOSE_WAIT"),
        ("conntrack-udp-timeout", "nf_conntrack_udp_timeout", "an idle UDP flow that had no reply"),
        ("conntrack-udp-timeout-stream", "nf_conntrack_udp_timeout_stream", "an idle UDP flow with traffic both ways"),
    ];

    private readonly FlagSet _flags;
    private readonly FlagValue<long> _perCore, _min;
    private readonly FlagValue<bool> _liberal;
    private readonly FlagValue<TimeSpan>[] _timeouts;

    public ConntrackFlags(FlagSet flags)
    {
        _flags = flags;
        flags.Group("Connection tracking; the kernel's settings stay as they are unless a flag is given");
        _perCore = flags.Long("conntrack-max-per-core", 0,
            $"Tracked connections for each CPU; 0 leaves the limit alone. With only --conntrack-min it is {UsualPerCore}.");
        _min = flags.Long("conntrack-min", UsualMin, "The minimum limit of tracked connections, regardless of the number of CPUs.");
        _liberal = flags.Bool("conntrack-tcp-be-liberal", false, "Do not mark TCP packets outside the window as invalid.");
        _timeouts = [.. Timeouts.Select(t => flags.Duration(t.Flag, TimeSpan.Zero, $"How long {t.What} is tracked; 0 leaves it alone."))];
    }

    /// <summary>The sysctls below <c>net.netfilter</c> that the flags ask for.</summary>
    /// <exception cref="FlagException">A value is negative.</exception>
    public Dictionary<string, long> Sysctls(int cores)
    {
        Dictionary<string, long> values = new(StringComparer.Ordinal);
        long perCore = _flags.WasSet("conntrack-min") && !_flags.WasSet("conntrack-max-per-core") ? UsualPerCore
            : NotNegative("conntrack-max-per-core", _perCore.Value);
        if (perCore > 0)
        {
            values[Max] = Math.Max(Math.Min(perCore, int.MaxValue) * cores, NotNegative("conntrack-min", _min.Value));
        }

        if (_liberal.Value)
        {
            values["nf_conntrack_tcp_be_liberal"] = 1;
        }

        foreach (((string flag, string sysctl, _), FlagValue<TimeSpan> timeout) in Timeouts.Zip(_timeouts))
        {
            if (NotNegative(flag, timeout.Value.Ticks) > 0)
            {
                values[sysctl] = Math.Max(1, (long)timeout.Value.TotalSeconds);
            }
        }

        return values;
    }

    private static long NotNegative(string flag, long value) =>
        value >= 0 ? value : throw new FlagException($"--{flag} must not be negative; 0 leaves the kernel's setting alone");
}
