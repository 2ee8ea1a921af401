using System.Text;
using Kapell.Network.Proxy;
using Kapell.Storage;

namespace Kapell.Network.VirtualIp;

/// <summary>
/// The record of a virtual IP that has no lifetime. A lone server keeps its address so, because no other can take it over, and its sites
/// outlive its process.
/// </summary>
/// <param name="folder">The cluster's folder below /run, which like the address ends with a reboot.</param>
internal sealed class KeptAddress(string folder)
{
    private string RecordFile => Path.Combine(folder, "virtual-ip");

    /// <param name="address">The arguments by which <c>ip address</c> knows it.</param>
    /// <returns>The reason why the address is not recorded, and so must have a lifetime; null if it is.</returns>
    public string? Record(string[] address)
    {
        try
        {
            if (!File.Exists(RecordFile))
            {
                Directory.CreateDirectory(folder);
                UnsyncedFile.Replace(RecordFile, Encoding.ASCII.GetBytes(string.Join('\n', address)));
            }

            return null;
        }
        catch (IOException e)
        {
            return e.Message;
        }
    }

    /// <summary>Takes the recorded address off this machine.</summary>
    /// <param name="except">An address that stays; null for none.</param>
    /// <exception cref="RulesetException">The address is still there. Its record stays.</exception>
    public async Task ReleaseAsync(string? except, CancellationToken cancellation)
    {
        string[] address = File.Exists(RecordFile) ? await File.ReadAllLinesAsync(RecordFile, cancellation) : [];
        if (address is [var range, ..] && range.Split('/')[0] != except)
        {
            // The deletion also fails for an address that is gone already.
            ProcessResult deletion = await MachineProgram.RunAsync("ip", ["address", "delete", .. address], "", cancellation);
            ProcessResult left = await MachineProgram.RunAsync("ip", ["address", "show", "to", range.Split('/')[0]], "", cancellation);
            if (deletion.ExitCode != 0 && left.Output.Contains($" {range} ", StringComparison.Ordinal))
            {
                throw new RulesetException($"the virtual IP {range} stays on this machine: {deletion.Error.Trim()}; "
                    + $"next: ip address delete {string.Join(' ', address)}");
            }

            File.Delete(RecordFile);
        }
    }
}
