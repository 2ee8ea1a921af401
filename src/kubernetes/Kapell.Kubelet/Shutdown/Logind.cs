using System.Diagnostics;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text.Json;
using Kapell.Kubelet.Files;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Kubelet.Shutdown;

/// <summary>Uses systemd-logind's inhibitor lock and its PrepareForShutdown signal, through systemd's command-line tools.</summary>
/// <param name="settingsFolder">logind's drop-in folder.</param>
internal sealed class Logind(HostPrograms programs, string settingsFolder = "/etc/systemd/logind.conf.d") : IShutdownSignals
{
    private const string Service = "org.freedesktop.login1";

    public async Task<IDisposable> DelayAsync(TimeSpan most, CancellationToken cancellation)
    {
        await AllowDelayAsync(most, cancellation);

        // The lock is held while cat runs. cat exits when its stdin closes, so the lock is released even if the kubelet is killed.
        Process holder = programs.Start(
            "systemd-inhibit", ["--what=shutdown", "--mode=delay", "--who=kubelet", "--why=Pods need time to stop", "sh", "-c",
                "echo; exec cat"]);
        Lease lease = new(holder);
        try
        {
            return await holder.StandardOutput.ReadLineAsync(cancellation) is not null ? lease
                : throw new IOException("systemd-inhibit: " + (await holder.StandardError.ReadToEndAsync(cancellation)).Trim());
        }
        catch
        {
            lease.Dispose();
            throw;
        }
    }

    public async IAsyncEnumerable<bool> ListenAsync([EnumeratorCancellation] CancellationToken cancellation)
    {
        using Process monitor = programs.Start(
            "busctl", ["monitor", "--json=short", $"--match=type='signal',sender='{Service}',member='PrepareForShutdown'"]);
        try
        {
            while (await monitor.StandardOutput.ReadLineAsync(cancellation) is { } line)
            {
                using JsonDocument message = JsonDocument.Parse(line);

                // Accept only broadcast signals, as logind's are. One with a destination reaches a monitor regardless of its sender.
                if (message.RootElement.Text("member") == "PrepareForShutdown" && !message.RootElement.Has("destination"))
                {
                    yield return message.RootElement.Get("payload").Items("data").FirstOrDefault().ValueKind == JsonValueKind.True;
                }
            }

            throw new IOException("busctl monitor ended: " + (await monitor.StandardError.ReadToEndAsync(cancellation)).Trim());
        }
        finally
        {
            monitor.Kill();
        }
    }

    // Raises logind's InhibitDelayMaxSec (five seconds by default) if needed. The drop-in has the same name as upstream's.
    private async Task AllowDelayAsync(TimeSpan most, CancellationToken cancellation)
    {
        string answer = await programs.RunAsync(
            "busctl", ["get-property", Service, "/org/freedesktop/login1", Service + ".Manager", "InhibitDelayMaxUSec"], cancellation);
        if (double.TryParse(answer.Split(' ')[^1], CultureInfo.InvariantCulture, out double allowed) && allowed >= most.TotalMicroseconds)
        {
            return;
        }

        Directory.CreateDirectory(settingsFolder);
        UnsyncedFile.WriteText(Path.Combine(settingsFolder, "99-kubelet.conf"),
            $"[Login]\nInhibitDelayMaxSec={Math.Ceiling(most.TotalSeconds)}\n");
        await programs.RunAsync("systemctl", ["kill", "--signal=HUP", "systemd-logind.service"], cancellation);
    }

    private sealed class Lease(Process holder) : IDisposable
    {
        public void Dispose()
        {
            holder.StandardInput.Close();
            holder.Dispose();
        }
    }
}
