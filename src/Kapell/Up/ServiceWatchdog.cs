using System.Globalization;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>Has systemd restart this process when it is frozen: a timer sends the keep-alive messages of sd_notify's watchdog.</summary>
/// <remarks>
/// The process arms and disarms the watchdog itself. With <c>WatchdogSec</c> in the unit, systemd would keep killing an earlier release
/// after a downgrade, because that sends no such messages.
/// </remarks>
internal sealed class ServiceWatchdog : IDisposable
{
    /// <summary>The longest silence in seconds. Kapell's units set it.</summary>
    private const string Variable = "KAPELL_WATCHDOG_SECONDS";

    private const int MessagesPerLimit = 4;
    private readonly ServiceManager _manager;
    private readonly TextWriter _output;
    private readonly ITimer _timer;

    private ServiceWatchdog(ServiceManager manager, TimeSpan limit, TimeProvider time, TextWriter output)
    {
        (_manager, _output) = (manager, output);
        Send($"WATCHDOG_USEC={(long)limit.TotalMicroseconds}");
        _timer = time.CreateTimer(_ => Send("WATCHDOG=1"), null, limit / MessagesPerLimit, limit / MessagesPerLimit);
    }

    /// <returns>Null if the variable is missing or 0.</returns>
    /// <exception cref="UpException">The variable is not a whole number of seconds.</exception>
    public static ServiceWatchdog? Arm(ServiceManager manager, TimeProvider time, TextWriter output)
    {
        if (Environment.GetEnvironmentVariable(Variable) is not { Length: > 0 } text)
        {
            return null;
        }

        if (!ushort.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out ushort seconds))
        {
            throw new UpException($"{Variable} is not a whole number from 0 to {ushort.MaxValue}", "correct it in /etc/default/kapell");
        }

        return seconds == 0 ? null : new ServiceWatchdog(manager, TimeSpan.FromSeconds(seconds), time, output);
    }

    public void Dispose()
    {
        _timer.Dispose();
        Send("WATCHDOG_USEC=0");
    }

    private void Send(string message)
    {
        if (_manager.Send(message) is { } fault)
        {
            _output.WriteLine(fault);
        }
    }
}
