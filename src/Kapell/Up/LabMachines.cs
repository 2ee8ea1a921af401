using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Lab.Machines;
using Kapell.Node.Named;

namespace Kapell.Cli.Up;

/// <summary>Runs the workers of named clusters on the lab's machines.</summary>
internal static class LabMachines
{
    /// <returns>Null on a system without them.</returns>
    public static IMachines? Create(TimeProvider time) => Platform.IsLinux ? new OnLinux(time) : null;

    [SupportedOSPlatform("linux")]
    internal sealed class OnLinux(TimeProvider time) : IMachines
    {
        public string DiskInside => DetachedMachine.DiskInside;

        public int? ProcessOf(Worker worker) => Of(worker).ProcessId;

        public Task<int> BootAsync(Worker worker, string address, IEnumerable<(string Source, string Target, bool IsReadOnly)> shares,
            CancellationToken stopping) =>
            Of(worker).BootAsync(worker.Name, address, worker.Disk, shares, hidden: worker.Cluster.Layout.DataDir, stopping);

        public Task<(int Code, string Said)> RunAsync(Worker worker, IReadOnlyList<string> arguments, string? token) =>
            Task.Factory.StartNew(() => Of(worker).Kapell(arguments, token is null ? "" : $"{TokenArgument.Variable}={token}"),
                CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

        public Task KillAsync(Worker worker, CancellationToken stopping) => Of(worker).KillAsync(stopping);

        private DetachedMachine Of(Worker worker) =>
            new(worker.Folder, $"{worker.Cluster.Layout.Id}.{worker.Number}", Environment.ProcessPath!, time);
    }
}
