using System.Reflection;
using Kapell.SystemTests.Harness;
using Kapell.TestKit;
using Xunit.Sdk;

namespace Kapell.SystemTests;

/// <summary>Checks that the harness and the kit report failures: a green run means nothing otherwise.</summary>
[Trait(Suite.Name, Suite.Quick)]
public sealed class HarnessTests
{
    [Theory]
    [InlineData("echo ok 1; echo not ok 2; echo why; echo ok 3; echo done", "not ok 2\nwhy")]
    [InlineData("echo ok 1", "did not come to its end")]
    [InlineData("echo ok 1; echo done; exit 3", "ended with 3")]
    [InlineData("echo done", "checked nothing")]
    public async Task A_script_fails(string commands, string reason)
    {
        (_, string? fault) = await new Script("done", "sh", "-c", commands).ExecuteAsync();
        Assert.StartsWith(reason, fault, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_hung_script_is_ended()
    {
        (_, string? fault) = await new Script("done", "sleep", "infinity") { Limit = TimeSpan.FromSeconds(1) }.ExecuteAsync();
        Assert.StartsWith("killed; its limit was 1 s", fault, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("echo cannot open nginx; exit 1")]
    [InlineData("true")]
    public async Task A_check_of_a_command_needs_its_output_and_its_success(string command)
    {
        Shell shell = new("env");
        await Assert.ThrowsAsync<TrueException>(() => shell.SaysAsync("nginx", command));
        await Assert.ThrowsAsync<TimeoutException>(() => shell.UntilAsync("nginx", command, TimeSpan.Zero));
    }

    [Fact]
    public async Task A_wait_that_times_out_names_its_condition_and_the_last_state()
    {
        TimeoutException timeout = await Assert.ThrowsAsync<TimeoutException>(
            () => Wait.ForAsync(() => Task.FromResult(2), replicas => replicas == 3, within: TimeSpan.Zero));
        Assert.EndsWith("replicas == 3\nLast state: 2", timeout.Message, StringComparison.Ordinal);
    }

    /// <summary><c>./test</c> would never run a test without a suite.</summary>
    [Fact]
    public void Every_test_belongs_to_one_suite()
    {
        IEnumerable<MethodInfo> methods = typeof(HarnessTests).Assembly.GetTypes().SelectMany(static type => type.GetMethods());
        Assert.All(methods.Where(static method => method.IsDefined(typeof(FactAttribute))), static test =>
        {
            IEnumerable<TraitAttribute> ofClass = test.DeclaringType!.GetCustomAttributes<TraitAttribute>();
            Assert.Single(test.GetCustomAttributes<TraitAttribute>().Concat(ofClass), static trait => trait.Name == Suite.Name);
        });
    }
}
