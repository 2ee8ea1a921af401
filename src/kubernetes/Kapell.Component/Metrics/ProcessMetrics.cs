using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;
using Kapell.Base;
using Kapell.Client;

namespace Kapell.Component.Metrics;

/// <summary>The standard process metrics of Prometheus' client libraries: memory, CPU time and file descriptors.</summary>
public static class ProcessMetrics
{
    private const string OpenFilesLimit = "Max open files";

    /// <summary>Appends the process metrics and <c>kubernetes_build_info</c>.</summary>
    public static void Write(MetricsText text)
    {
        using Process self = Process.GetCurrentProcess();
        WriteBuildInfo(text);
        text.Add("process_cpu_seconds_total", "counter", "CPU seconds of this process, also those in the kernel.",
            self.TotalProcessorTime.TotalSeconds);
        if (Platform.IsLinux)
        {
            text.Add("process_max_fds", "gauge", "This process's soft limit of file descriptors.", OpenFilesMax());
            text.Add("process_open_fds", "gauge", "File descriptors that this process holds.",
                Directory.EnumerateFileSystemEntries("/proc/self/fd").Count());
        }

        text.Add("process_resident_memory_bytes", "gauge", "Bytes that this process has in RAM.", self.WorkingSet64);
        text.Add("process_start_time_seconds", "gauge", "When this process started, in Unix seconds.",
            (self.StartTime.ToUniversalTime() - DateTime.UnixEpoch).TotalSeconds);
        text.Add("process_virtual_memory_bytes", "gauge", "Bytes of this process's address space.", self.VirtualMemorySize64);
    }

    private static void WriteBuildInfo(MetricsText text)
    {
        string[] numbers = KubernetesVersion.Plain[1..].Split('.');
        string labels = MetricsText.Labels(("git_version", KubernetesVersion.Reported),
            ("go_version", RuntimeInformation.FrameworkDescription), ("major", numbers[0]), ("minor", numbers[1]));
        text.Gauges("kubernetes_build_info", "Always 1; the labels name the version of Kubernetes and the runtime.", [(labels, 1)]);
    }

    private static double OpenFilesMax()
    {
        string line = File.ReadLines("/proc/self/limits").FirstOrDefault(l => l.StartsWith(OpenFilesLimit, StringComparison.Ordinal)) ?? "";
        string soft = line.Length == 0 ? "" : line[OpenFilesLimit.Length..].Split(' ', StringSplitOptions.RemoveEmptyEntries)[0];
        return double.TryParse(soft, NumberStyles.None, CultureInfo.InvariantCulture, out double limit) ? limit : double.PositiveInfinity;
    }
}
