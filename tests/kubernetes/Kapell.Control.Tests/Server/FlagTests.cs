using Kapell.ApiServer;
using Kapell.Control.Tests.Bench;
using Kapell.Controllers;
using Kapell.Kubelet;
using Kapell.Scheduler;
using Microsoft.Extensions.Logging.Abstractions;

namespace Kapell.Control.Tests.Server;

/// <summary>
/// Pins the flags and defaults of each component. Users' scripts rely on them, so no flag may be removed or change its meaning.
/// </summary>
public sealed class FlagTests
{
    [Theory]
    [InlineData("apiserver")]
    [InlineData("controller-manager")]
    [InlineData("scheduler")]
    [InlineData("kubelet")]
    public async Task Flags_and_defaults_do_not_change(string component)
    {
        using StringWriter output = new() { NewLine = "\n" };
        string[] args = ["--help"];
        CancellationToken stopping = TestContext.Current.CancellationToken;
        int code = component switch
        {
            "apiserver" => await ApiServerCommand.RunAsync(args, TimeProvider.System, 1, NullLoggerFactory.Instance, output, stopping),
            "scheduler" => await SchedulerCommand.RunAsync(args, TimeProvider.System, 1, NullLoggerFactory.Instance, output, stopping),
            "kubelet" => await KubeletCommand.RunAsync(args, TimeProvider.System, 1, NullLoggerFactory.Instance, output, stopping),
            _ => await ControllerManagerCommand.RunAsync(args, TimeProvider.System, 1, NullLoggerFactory.Instance, output, stopping),
        };
        Assert.Equal(0, code);
        Approved.Check("Flags/" + component, output.ToString());
    }
}
