using System.Net;
using System.Text.Json;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Machinery;
using Kapell.Network.Policies;

namespace Kapell.Node.Runtime;

/// <summary>The files in which libcni and the plugin host-local record each pod's network. Neither flushes them to the disk.</summary>
internal static class CniRecords
{
    /// <inheritdoc cref="CniCache.Folder"/>
    public const string Results = CniCache.Folder;

    private const int SandboxIdLength = 64;

    /// <summary>
    /// Finds the records of this cluster that a power cut or a full disk has left incomplete. Such a result fails every attempt to stop its
    /// sandbox, and such a reservation never frees its address. While containerd runs, a record may also just be being written.
    /// </summary>
    public static string[] FindDamaged(ClusterLayout layout, string results = Results)
    {
        IEnumerable<FileInfo> reservations = AddressFiles(layout).Where(static file => FirstLine(file.FullName) is "" or ['\0', ..]);
        return [.. Files(results, layout.CniNetwork + "-*").Where(static file => !IsJson(file)).Concat(reservations)
            .Select(static file => file.FullName)];
    }

    /// <summary>Deletes the cached results that are left of a deleted cluster's pods.</summary>
    public static void DeleteResults(ClusterLayout layout) =>
        Array.ForEach(Files(Results, layout.CniNetwork + "-*"), static file => file.Delete());

    /// <summary>The file of each reserved address, with the ID of the sandbox that holds it.</summary>
    public static IEnumerable<(string File, string Sandbox)> Addresses(ClusterLayout layout) => AddressFiles(layout)
        .Select(static file => (File: file.FullName, Sandbox: FirstLine(file.FullName)))
        .Where(static address => IsSandboxId(address.Sandbox));

    public static bool IsSandboxId(string text) => text.Length == SandboxIdLength && text.All(char.IsAsciiHexDigit);

    /// <summary>The cached results of a sandbox's interfaces, in any network.</summary>
    public static FileInfo[] ResultsOf(string sandbox) => Files(Results, $"*-{sandbox}-*");

    /// <summary>The names of the host's ends of the pods' veth pairs.</summary>
    public static IEnumerable<string> HostDevices(ClusterLayout layout) => Files(Results, layout.CniNetwork + "-*").SelectMany(VethsIn);

    /// <summary>The sandboxes whose veth pair no longer exists. They have ended, or another program has deleted the pair.</summary>
    public static IEnumerable<string> Unplugged(ClusterLayout layout) => Files(Results, layout.CniNetwork + "-*")
        .Where(static result => VethsIn(result).Any(static device => !HostFacts.HasInterface(device)))
        .SelectMany(static result => result.Name.Split('-')).Intersect(Addresses(layout).Select(static address => address.Sandbox));

    private static bool IsJson(FileInfo result)
    {
        try
        {
            return JsonElement.Parse(File.ReadAllBytes(result.FullName)).ValueKind == JsonValueKind.Object;
        }
        catch (Exception e) when (e is FileNotFoundException or JsonException)
        {
            return false;
        }
    }

    private static IEnumerable<string> VethsIn(FileInfo result)
    {
        try
        {
            JsonElement cached = JsonElement.Parse(File.ReadAllBytes(result.FullName));
            return cached.Get("result").Items("interfaces").Select(static device => device.Text("name"))
                .Where(static name => name.StartsWith("veth", StringComparison.Ordinal));
        }
        catch (Exception e) when (e is FileNotFoundException or JsonException)
        {
            return []; // The pod has just ended, or a power cut has ended it.
        }
    }

    private static IEnumerable<FileInfo> AddressFiles(ClusterLayout layout) =>
        Files(Path.Combine(layout.Cni, "ipam", layout.CniNetwork), "*").Where(static f => IPAddress.TryParse(f.Name, out _));

    private static string FirstLine(string file)
    {
        try
        {
            return File.ReadLines(file).FirstOrDefault("");
        }
        catch (FileNotFoundException)
        {
            return ""; // the address has just been released
        }
    }

    private static FileInfo[] Files(string folder, string pattern) =>
        Directory.Exists(folder) ? new DirectoryInfo(folder).GetFiles(pattern) : [];
}
