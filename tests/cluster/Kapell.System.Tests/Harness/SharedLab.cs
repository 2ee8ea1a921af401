namespace Kapell.SystemTests.Harness;

/// <summary>
/// The class fixture of tests that use one lab in turn. The first test starts the lab, because a fixture cannot skip. A failed test may
/// leave the cluster broken, so the next test gets a new lab.
/// </summary>
public sealed class SharedLab : IAsyncDisposable
{
    /// <summary>The failures after which no further lab starts. Each failure can take minutes from the other tests of the run.</summary>
    private const int FailuresMax = 3;

    private ICluster? _cluster;
    private int _failures;

    /// <summary>A lab with what the tests of a class need on it.</summary>
    internal interface ICluster : IAsyncDisposable
    {
        Task StartAsync();

        /// <summary>Describes the cluster's state for the message of a failure.</summary>
        Task<string> DescribeAsync();
    }

    public async ValueTask DisposeAsync()
    {
        if (_cluster is { } cluster)
        {
            _cluster = null;
            await cluster.DisposeAsync();
        }
    }

    internal async Task RunAsync<T>(Func<T> create, Func<T, Task> test)
        where T : ICluster
    {
        Assert.True(_failures < FailuresMax, $"not started, because {_failures} tests of this class have failed");
        bool isUsable = _cluster is not null;
        T cluster = (T)(_cluster ??= create());
        try
        {
            if (!isUsable)
            {
                await cluster.StartAsync();
                isUsable = true;
            }

            await test(cluster);
        }
        catch (Exception e) when (e is not Xunit.Sdk.SkipException)
        {
            _failures++;
            isUsable = false;
            TestContext.Current.TestOutputHelper?.WriteLine(e.Message); // in case that the description fails too
            throw new InvalidOperationException($"{e.Message}\n{await cluster.DescribeAsync()}", e);
        }
        finally
        {
            if (!isUsable)
            {
                await DisposeAsync();
            }
        }
    }
}
