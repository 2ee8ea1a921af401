using Kapell.Base;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Cli;

/// <summary>
/// <c>kapell envtest-assets DIR</c>: writes the programs that controller-runtime's envtest starts, as wrapper scripts that call this one.
/// The scripts keep working when the folder is copied, and with every way of installing kapell.
/// </summary>
internal static class EnvtestAssets
{
    private static readonly string[] Programs = ["etcd", "kube-apiserver"];

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output)
    {
        FlagSet flags = new("kapell envtest-assets DIR",
            "Fills a folder with what the Go package envtest (controller-runtime) starts: etcd and kube-apiserver. kubectl is linked when "
                + "it is installed.");
        flags.Examples.Add("kapell envtest-assets /tmp/assets && KUBEBUILDER_ASSETS=/tmp/assets go test ./...");
        flags.Parse(args);
        if (flags.HelpWanted || flags.Arguments.Count != 1)
        {
            output.Write(flags.Help());
            return flags.HelpWanted ? 0 : 2;
        }

        string folder = Path.GetFullPath(flags.Arguments[0]);
        Directory.CreateDirectory(folder);
        foreach (string program in Programs)
        {
            Write(Path.Combine(folder, program), program);
        }

        string kubectl = Path.Combine(folder, "kubectl");
        if (HostProcess.Find("kubectl") is { } there && !File.Exists(kubectl))
        {
            File.CreateSymbolicLink(kubectl, there);
        }

        output.WriteLine($"export KUBEBUILDER_ASSETS={folder}");
        return 0;
    }

    private static void Write(string file, string program)
    {
        string self = Environment.ProcessPath!; // not null on any supported platform
        string[] call = Path.GetFileNameWithoutExtension(self) == "dotnet"
            ? [self, Path.Combine(AppContext.BaseDirectory, "kapell.dll"), program] : [self, program];
        if (OperatingSystem.IsWindows())
        {
            DurableFile.WriteText(file + ".cmd", $"@{string.Join(' ', call.Select(static c => $"\"{c}\""))} %*\r\n");
            return;
        }

        DurableFile.WriteText(file,
            $"#!/bin/sh\nexec {string.Join(' ', call.Select(static c => $"'{c.Replace("'", "'\\''", StringComparison.Ordinal)}'"))} "
                + $"\"$@\"\n", DurableFile.Program);
    }
}
