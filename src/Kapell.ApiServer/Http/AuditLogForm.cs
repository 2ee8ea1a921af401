namespace Kapell.ApiServer.Http;

/// <summary>How records are written to the audit log.</summary>
/// <param name="IsLegacy">One line of <c>key="value"</c> pairs for each record, instead of JSON.</param>
/// <param name="Compresses">Full files are compressed with gzip.</param>
/// <param name="RecordBytesMax">A larger record loses its objects, and is dropped if that is not enough; 0 is no limit.</param>
internal sealed record AuditLogForm(bool IsLegacy = false, bool Compresses = false, long RecordBytesMax = 0);
