namespace Kapell.Controllers.Autoscaling;

/// <summary>One pod's metric value in milli-units, measured over a window that ends at the given time.</summary>
internal readonly record struct PodMetric(long MilliValue, DateTimeOffset Time, TimeSpan Window);

/// <summary>A metric cannot be read, or has no usable values for the pods.</summary>
internal sealed class MetricException(string message) : Exception(message);
