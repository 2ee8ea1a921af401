namespace Kapell.ApiServer.Http;

/// <summary>The format options of the audit log.</summary>
/// <param name="IsLegacy">True for one line of <c>key="value"</c> pairs per event instead of JSON.</param>
/// <param name="Compresses">True if rotated files are compressed with gzip.</param>
/// <param name="RecordBytesMax">
/// The size limit of an event. A larger one is truncated, or dropped if still too large; 0 means unlimited.
/// </param>
internal sealed record AuditLogForm(bool IsLegacy = false, bool Compresses = false, long RecordBytesMax = 0, bool IsBatched = false);
