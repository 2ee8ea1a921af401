using Kapell.Cluster.DataFolder;
using Kapell.Machines;

namespace Kapell.Node.Runtime;

/// <summary>Stops the process that runs on a data folder.</summary>
internal static class ServerProcess
{
    public static async Task StopAsync(int pid, ClusterLayout layout, TimeSpan timeout, TimeProvider time, TextWriter output)
    {
        long began = time.GetTimestamp();
        if (!Signals.Send(pid, Signals.Terminate))
        {
            throw new UpException($"process {pid} cannot be signalled from here",
                "run it as the user who started the cluster (sudo kapell down)");
        }

        while (InstanceLock.Holder(layout) == pid || Signals.IsAlive(pid))
        {
            if (time.GetElapsedTime(began) > timeout)
            {
                output.WriteLine($"process {pid} did not stop in {timeout.TotalSeconds:0} s and is killed");
                Signals.Send(pid, Signals.Kill);
                began = time.GetTimestamp();
            }

            await Task.Delay(TimeSpan.FromMilliseconds(30), time);
        }

        output.WriteLine($"stopped process {pid} in {time.GetElapsedTime(began).TotalSeconds:0.0} s");
    }
}
