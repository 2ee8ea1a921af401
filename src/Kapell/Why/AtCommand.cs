using System.ComponentModel;
using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;
using Kapell.Story.Asking;

namespace Kapell.Cli.Why;

/// <summary><c>kapell at TIME get ...</c>: runs kubectl against the cluster's state at an earlier time.</summary>
internal static partial class AtCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, TextWriter errors)
    {
        // Flags after the time belong to kubectl.
        int own = 0;
        while (own < args.Count && args[own].StartsWith('-'))
        {
            own += ClusterFlags.Names.Contains(args[own].TrimStart('-')) ? 2 : 1;
        }

        FlagSet flags = new("kapell at TIME get ...",
            $"Shows the cluster as it was at an earlier time of the last week: runs kubectl get or kubectl describe on the past. A time is "
                + $"{PastTime.Examples}.");
        ClusterFlags kubeconfig = new(flags);
        flags.Examples.Add("kapell at \"10 minutes ago\" get pods -o wide");
        flags.Examples.Add("kapell at yesterday describe deployment web");
        flags.Parse([.. args.Take(own), .. ContextAmong([.. args.Skip(own)])]);
        if (flags.HelpWanted || args.Count < own + 2)
        {
            output.Write(flags.Help());
            return flags.HelpWanted ? 0 : 2;
        }

        DateTimeOffset moment = PastTime.Parse(args[own], time.GetUtcNow(), time.LocalTimeZone);
        (string file, string context) = kubeconfig.Choose();
        RestConfig config = ClusterFlags.Load(file, context);
        string server = string.Create(CultureInfo.InvariantCulture,
            $"{config.Server.ToString().TrimEnd('/')}/kapell/at/{moment.ToUnixTimeMilliseconds()}");
        DirectoryInfo cache = Directory.CreateTempSubdirectory("kapell-at"); // kubectl keeps a cache for each server address
        try
        {
            ProcessStartInfo start = new("kubectl",
                [.. File.Exists(file) ? (string[])["--kubeconfig", file] : [], "--server", server, "--cache-dir", cache.FullName,
                    .. context.Length > 0 ? (string[])["--context", context] : [], .. args.Skip(own + 1)])
            {
                // Data that is saved or piped must stay exact: an escaped value would be another value.
                RedirectStandardOutput = !(Console.IsOutputRedirected && DataFormat().IsMatch(string.Join(' ', args.Skip(own + 1)))),
                RedirectStandardError = true,
            };
            using Process kubectl = ChildProcess.Start(start);
            await Task.WhenAll(CopyAsync(kubectl.StandardError, errors),
                start.RedirectStandardOutput ? CopyAsync(kubectl.StandardOutput, output) : Task.CompletedTask);
            await kubectl.WaitForExitAsync();
            errors.Write(ClusterHints.Address(kubectl.ExitCode == 0 ? ""
                : "  next: kapell status shows whether the cluster is up, and kapell changes what its history holds\n"));
            return kubectl.ExitCode;
        }
        catch (Win32Exception)
        {
            throw new UpException("this command needs kubectl, which is not installed",
                "install it; on Debian: apt-get install kubernetes-client");
        }
        finally
        {
            FolderTree.Delete(cache.FullName);
        }
    }

    /// <summary>Finds kubectl's own <c>--context</c>. If it were missed, that context's credentials would go to another server.</summary>
    private static IEnumerable<string> ContextAmong(string[] args) =>
        args.Where((arg, at) => arg.Split('=')[0] == "--context" || (at > 0 && args[at - 1] == "--context"));

    private static async Task CopyAsync(StreamReader from, TextWriter to) => await to.WriteAsync(await from.ReadToEndAsync());

    [GeneratedRegex("(^| )((-o|--output)[ =]?(json|yaml|kyaml|go-template|template)|--template)")]
    private static partial Regex DataFormat();
}
