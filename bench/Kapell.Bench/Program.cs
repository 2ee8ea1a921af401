using System.ComponentModel;
using Grpc.Core;
using Kapell.Base;
using Kapell.Bench.Consul;
using Kapell.Bench.Ingress;
using Kapell.Bench.Kubernetes;
using Kapell.Bench.Node;
using Kapell.Bench.Scale;
using Kapell.Bench.Scheduling;
using Kapell.Bench.Suite;
using Kapell.Machinery;
using CancellationTokenSource stopping = new();

Console.CancelKeyPress += (_, e) =>
{
    e.Cancel = true;
    stopping.Cancel();
};
try
{
    return args switch
    {
        ["kubernetes" or "apiserver", .. string[] rest] => await KubernetesCommand.RunAsync(rest, Console.Out, stopping.Token),
        [InsideNode.Verb, .. string[] rest] => await InsideNode.RunAsync(rest, stopping.Token),
        ["scale", .. string[] rest] => await ScaleCommand.RunAsync(rest, Console.Out, stopping.Token),
        ["consul", .. string[] rest] => await ConsulBench.RunAsync(rest, Console.Out, stopping.Token),
        ["disk", .. string[] rest] => await DiskCommand.RunAsync(rest, Console.Out, stopping.Token),
        ["watches", .. string[] rest] => await WatchesCommand.RunAsync(rest, Console.Out, stopping.Token),
        ["cluster", .. string[] rest] => await ClusterCommand.RunAsync(rest, Console.Out, stopping.Token),
        ["scheduler", .. string[] rest] => await SchedulerCommand.RunAsync(rest, Console.Out, stopping.Token),
        ["ingress", .. string[] rest] => await IngressCommand.RunAsync(rest, Console.Out, stopping.Token),
        ["push", .. string[] rest] => await PushCommand.RunAsync(rest, Console.Out, stopping.Token),
        ["suite", .. string[] rest] => await SuiteCommand.RunAsync(rest, Console.Out, stopping.Token),
        _ => await BenchCommand.RunAsync(args, Console.Out, stopping.Token),
    };
}
catch (FlagException e)
{
    Console.Error.WriteLine($"Error: {e.Message}\nRun with --help for the flags.");
    return 2;
}
catch (Exception e) when (e is IOException or Win32Exception or StatusException)
{
    // A child program is missing or has failed, or the API server refused a request.
    Console.Error.WriteLine($"Error: {e.Message}");
    return 1;
}
catch (Exception e) when (e is OperationCanceledException or RpcException && stopping.IsCancellationRequested)
{
    return 130;
}
